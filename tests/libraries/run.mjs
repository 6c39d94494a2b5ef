// Compares npm libraries in onebox with Node: `run.mjs SERVER FOLDER [NAME...]`. FOLDER has the
// libraries. Each file of `cases` becomes a project whose specs expect the results of Node.

import { spawnSync } from "node:child_process";
import { cpSync, mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { resolve } from "node:path";

/** The libraries that may fail the check with the name of a missing global. */
const REJECTED_MAX = 3;

const SCHEMA = `syntax = "proto3";
package probe.v1;
import "onebox/options.proto";
service Probe {
  option (onebox.service) = { edition: 2027 };
  rpc Run(RunRequest) returns (RunResponse);
}
message RunRequest { uint32 number = 1; }
message RunResponse { string json = 1; }
`;

const source = (name, expected) => `// @ts-nocheck
import { feature, specs } from "#onebox";
import { Run } from "#schema";
import cases from "../cases/${name}.mjs";
feature(Run, (_, { number }) => ({ json: JSON.stringify(cases[number]()) }));
specs(Run, (spec) =>
  ${expected}.map((json, number) => spec("case " + number).when({ number }).returns({ json })));
`;

const [server, folder, ...selected] = process.argv.slice(2);
const own = (path) => new URL(path, import.meta.url);

function check(name) {
  const cwd = resolve(folder, "project");
  rmSync(cwd, { recursive: true, force: true });
  mkdirSync(`${cwd}/src`, { recursive: true });
  cpSync(own("."), cwd, { recursive: true });
  for (const file of ["package.json", "tsconfig.json"]) {
    cpSync(own(`../../services/starter/typescript/${file}`), `${cwd}/${file}`);
  }
  const env = { PATH: process.env.PATH, TZ: "UTC", LANG: "en_US.UTF-8" };
  const print = `import cases from "./cases/${name}.mjs";
    console.log(JSON.stringify(cases.map((run) => JSON.stringify(run()))));`;
  const node = spawnSync("node", ["--input-type=module", "-e", print], { cwd, env });
  if (node.status !== 0) throw new Error(`${name} fails in Node: ${node.stderr}`);
  writeFileSync(`${cwd}/probe.proto`, SCHEMA);
  writeFileSync(`${cwd}/src/probe.ts`, source(name, node.stdout));
  const { status, stdout, stderr } = spawnSync(resolve(server), ["check"], { cwd, env });
  const failure = `${stderr}`.includes("uses globals that") ? "rejected" : "different";
  return { verdict: status === 0 ? "equal" : failure, output: `${stdout}${stderr}`.trim() };
}

const all = readdirSync(own("cases")).map((file) => file.replace(/\.mjs$/, ""));
const counts = { equal: 0, rejected: 0, different: 0 };
for (const name of selected.length ? selected : all) {
  const { verdict, output } = check(name);
  counts[verdict]++;
  console.log(`${name}: ${verdict}: ${output}`);
}
console.log(counts);
process.exitCode = Number(counts.different > 0 || counts.rejected > REJECTED_MAX);
