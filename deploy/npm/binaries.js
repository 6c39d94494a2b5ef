// @ts-check
// Prints the folder with the binaries for this machine, which are in an optional package.

const { existsSync } = require("node:fs");
const { dirname, join } = require("node:path");
const { version, optionalDependencies } = require("./package.json");

const platform = `${process.platform}-${process.arch}`;
const name = `onebox-${platform}`;
const file = `onebox-${version}-${platform}.npm.tgz`;
const advice =
  `get its file from the release, and run \`npm install --global ./${file}\`, ` +
  `or in a project \`npm install --save-optional ./vendor/${file}\``;

/** @type {(problem: string) => never} */
const fail = (problem) => {
  console.error(`onebox: ${problem}`);
  process.exit(1);
};

function findManifest() {
  try {
    return require.resolve(`${name}/package.json`);
  } catch {
    fail(`the package ${name} with the binaries is not installed; ${advice}`);
  }
}

if (!(name in optionalDependencies)) {
  fail(`there are no binaries for ${platform}; use Linux or macOS, on x64 or arm64`);
}
const loader = process.arch === "x64" ? "/lib64/ld-linux-x86-64.so.2" : "/lib/ld-linux-aarch64.so.1";
if (process.platform === "linux" && !existsSync(loader)) {
  fail(`the binaries need glibc, but ${loader} is missing; use a system such as Debian, not Alpine`);
}
const manifest = findManifest();
const found = require(manifest).version;
if (found !== version) fail(`${dirname(manifest)} has version ${found}, not ${version}; ${advice}`);
console.log(join(dirname(manifest), "bin"));
