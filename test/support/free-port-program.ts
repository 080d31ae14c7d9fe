/** Reserves ports, prints them as JSON, and holds them until the input ends. Argument: COUNT */
import { freePorts } from "./free-port.js";

process.stdout.write(JSON.stringify(await freePorts(Number(process.argv[2]))));
process.stdin.resume();
