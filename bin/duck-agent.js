#!/usr/bin/env node
require("./start.js").start("duck-agent");
