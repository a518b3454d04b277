# shellcheck shell=bash
# Sourced by tests that need a package from pip, or Python in a guest system.

python_kit=$(dirname "$(realpath "${BASH_SOURCE[0]}")")

# use_venv REQUIREMENT: puts a python3 with this package first in PATH. The cache keeps its venv.
use_venv() {
	local venv
	"$python_kit/runtimes.sh" python3 || return
	venv=${XDG_CACHE_HOME:-~/.cache}/logbroker/$(echo "$(python3 --version) $1" | tr -cs '[:alnum:].\n' -)
	mkdir -p "$venv" || return
	(
		flock 9
		[ ! -e "$venv/installed" ] || exit 0
		python3 -m venv "$venv" && "$venv/bin/pip" install -q --disable-pip-version-check "$1" && touch "$venv/installed"
	) 9>"$venv.lock" && PATH=$venv/bin:$PATH
}

# copy_python ROOT: Debian has no Python 3.15, so a guest gets this machine's, which must be relocatable.
copy_python() {
	"$python_kit/runtimes.sh" python3 &&
	    cp -a "$(python3 -c 'import sys; print(sys.base_prefix)')/." "$1/opt/python" &&
	    ln -s /opt/python/bin/python3.15 "$1/usr/local/bin"
}
