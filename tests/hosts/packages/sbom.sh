#!/usr/bin/env bash
# sbom.sh SBOM BINARY.. - validates an SBOM against the schema that CycloneDX's own library ships, and compares it
# with the binaries, whose panic messages name the folders of crates, and with the crates that cargo has downloaded.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../../lib/common.sh"
venv=$ZKPEER/schemas-venv
need "$venv/bin/python"
"$venv/bin/python" - "$@" <<'PY'
import glob, hashlib, json, os, re, sys

from cyclonedx.schema import SchemaVersion
from cyclonedx.validation.json import JsonStrictValidator
from license_expression import get_spdx_licensing

text = open(sys.argv[1]).read()
error = JsonStrictValidator(SchemaVersion.V1_5).validate_str(text)
assert error is None, error
bom = json.loads(text)
parts = {part["bom-ref"]: part for part in bom["components"]}
needs = {entry["ref"]: entry["dependsOn"] for entry in bom["dependencies"]}


def below(reference):
    found, waiting = set(), [reference]
    while waiting:
        new = set(needs[waiting.pop()]) - found
        found |= new
        waiting += new
    return found


assert below(bom["metadata"]["component"]["bom-ref"]) == set(parts), "components that nothing depends on"
licensing = get_spdx_licensing()
cache = os.path.join(os.environ.get("CARGO_HOME") or os.path.expanduser("~/.cargo"), "registry/cache")
for part in parts.values():
    licensing.parse(part["licenses"][0]["expression"], validate=True)
    if part.get("purl", "").startswith("pkg:cargo/"):
        crate = glob.glob(f"{cache}/*/{part['name']}-{part['version']}.crate")[0]
        assert part["hashes"][0]["content"] == hashlib.sha256(open(crate, "rb").read()).hexdigest(), part

for binary in sys.argv[2:]:
    named = {name.decode() for name in re.findall(rb"/zk-agent/crates/([\w.+-]+)/", open(binary, "rb").read())}
    own = below(f"{os.path.basename(binary)}@{bom['metadata']['component']['version']}")
    listed = {f"{parts[ref]['name']}-{parts[ref]['version']}" for ref in own if "purl" in parts[ref]}
    assert named, f"{binary} names no crate"
    assert named <= listed, f"{binary} holds crates that the SBOM lacks: {named - listed}"
PY
