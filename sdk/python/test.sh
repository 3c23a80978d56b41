#!/usr/bin/env bash
# Installs the wheel as the manual says, and runs the manual's examples, the tests and the checks. `make sdk` calls it.
# shellcheck source=sdk/common.sh
. "$(dirname "$0")/../common.sh"
sources=$repo/sdk/python

python3 -m venv "$scratch/venv"
PATH=$scratch/venv/bin:$PATH
pip install --quiet --no-compile --requirement "$sources/tests/requirements.txt"
example testing.md "In Python" sh | bash -e

mkdir examples
example testing.md "In Python" python > examples/test_orders.py
example testing.md "Restarts, TLS and ACLs" python > examples/test_restarts.py
example reference/test-packages.md Python python > examples/test_reference.py
cp -R "$sources/tests" "$sources/pyproject.toml" .
pytest --quiet

# The tests are checked against the installed package, which shows that its types reach users.
mypy tests
cp -R "$sources/gregor_broker" .
mypy gregor_broker
mypy --platform win32 gregor_broker
ruff check
ruff format --diff
