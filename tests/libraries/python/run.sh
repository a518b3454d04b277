#!/bin/sh
# run.sh BUILD [TEST...]: the tests of the Python library that the table of cases cannot express. PYTHON chooses the interpreter.
here=$(cd "$(dirname "$0")" && pwd)
build=$(realpath "${1:?usage: $0 BUILD [TEST...]}")
shift
export PATH="$build:$PATH" PYTHONPATH="$here/../../../client/python" PYTHONDONTWRITEBYTECODE=1
exec "${PYTHON:-python3}" "$here/main.py" "$@"
