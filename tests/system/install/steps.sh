# The steps that the scripts in this folder share. The script PART installs into target/PART.
# shellcheck shell=bash
set -euo pipefail
script=$(realpath "$0")
part=$(basename "$script")
cd "$(dirname "$script")/../../.."
folder=$PWD/target/$part
mkdir -p target/install
# A second run of a script waits for the first one.
exec 9>"target/install/$part.lock"
flock 9
trap '(($? == 0)) || echo "tests/system/install/$part has failed" >&2' EXIT

needs() {
  for program; do
    command -v "$program" >/dev/null && continue
    echo "$program is missing; install it first (see \"Tests\" in CONTRIBUTING.md)" >&2
    exit 1
  done
}

# Runs a command that fills the folder, unless this version of the script has completed before.
once() {
  cmp --silent "$script" "$folder/.installed" && return
  echo "installing target/$part"
  rm -rf "$folder"
  "$@"
  cp "$script" "$folder/.installed"
}

as_root() {
  if ((EUID == 0)); then "$@"; else needs sudo && sudo "$@"; fi
}

update_debian_lists() {
  [[ $(find target/install -name lists -mmin -10) ]] && return
  as_root apt-get update -qq --error-on=any
  touch target/install/lists
}

# Installs the missing ones of these Debian packages into the system.
from_debian() (
  needs apt-get
  missing=()
  for package; do
    [[ $(dpkg-query -Wf '${db:Status-Status}' "$package" 2>/dev/null) == installed* ]] ||
      missing+=("$package")
  done
  ((${#missing[@]})) || exit 0
  echo "installing the Debian packages ${missing[*]}"
  exec 8>target/install/debian.lock
  flock 8
  update_debian_lists
  # This policy keeps dependencies, such as D-Bus, from starting their services.
  policy=/usr/sbin/policy-rc.d
  if [[ ! -e $policy ]]; then
    trap 'as_root rm -f "$policy"' EXIT
    printf '#!/bin/sh\nexit 101\n' | as_root tee "$policy" >/dev/null
    as_root chmod +x "$policy"
  fi
  as_root env DEBIAN_FRONTEND=noninteractive apt-get install -qq --no-install-recommends \
    -o DPkg::Lock::Timeout=600 -o Dpkg::Use-Pty=0 "${missing[@]}"
)

# Unpacks Debian packages of servers, because their installation would add system services.
unpack_from_debian() (
  update_debian_lists
  mkdir -p "$folder"
  cd "$folder" || exit
  apt-get download -qq "$@"
  for package in *.deb; do dpkg --extract "$package" .; done
  rm ./*.deb
)

from_conda() {
  needs micromamba
  micromamba create --yes --quiet --prefix "$folder" --override-channels --channel conda-forge "$@"
}

from_npm() {
  needs node npm
  npm install --prefix "$folder" --loglevel error --no-fund --no-audit --save-exact "$@"
}

from_pypi() {
  python3 -c 'import ensurepip' 2>/dev/null || from_debian python3-venv
  python3 -m venv "$folder"
  "$folder/bin/pip" install --quiet --disable-pip-version-check --no-compile "$@"
}
