#!/bin/sh
# runtimes.sh PROGRAM...: if python3, go, node or javac is too old or missing, prints the needed version and fails.
for program; do
	case $program in
	python3) name=Python needed=3.15 found=$(python3 --version) ;;
	go) name=Go needed=1.27 found=$(GOTOOLCHAIN=local go version) ;;
	node) name=Node.js needed=26 found=$(node --version) ;;
	javac) name=Java needed=25 found=$(javac --version) ;;
	esac 2>/dev/null
	found=$(echo "$found" | grep -oE '[0-9]+(\.[0-9]+)?' | head -n 1)
	if ! printf '%s\n' "$needed" "$found" | sort -VC; then
		echo "needs $name $needed or later, but $program is ${found:-missing}"
		exit 1
	fi
done
