import assert from "node:assert/strict";
import { test } from "node:test";

import { countDraining } from "./draining.js";
import { oldWorkersIn } from "./master-reload.js";

test("connections to draining servers are summed over backends and workers", () => {
  const header = "# pxname,svname,scur,status,weight,\n";
  const now = `${header}web,10.0.0.1:80,2,UP,0,
api,10.0.0.1:80,1,MAINT,100,
web,10.0.0.2:80,7,UP,100,
web,10.0.0.3:80,0,DRAIN,0,
web,10.0.0.4:80,0,DRAIN,0,
`;
  const before = `${header}web,10.0.0.2:80,7,UP,100,\nweb,10.0.0.3:80,5,UP,100,\n`;

  assert.deepEqual(countDraining(now, [before]), { "10.0.0.1:80": 3, "10.0.0.3:80": 5 });
});

test("old workers are those with a reload count above zero", () => {
  const list = `#<PID>          <type>          <reloads>       <uptime>        <version>
1162            master          5 [failed: 0]   0d00h02m07s     2.6.12
# workers
1271            worker          0               0d00h00m00s     2.6.12
# old workers
1233            worker          3               0d00h00m43s     2.6.12
# programs
`;

  assert.deepEqual(oldWorkersIn(list), ["1233"]);
});
