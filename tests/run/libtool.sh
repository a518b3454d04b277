#!/bin/sh
# Replaces libtool while ./runtests builds test programs, because libtool takes longer than the linker.
# Links a program with our static libraries directly, and passes all other work to libtool. Runs in the build directory.
case " $* " in
*' --mode=link '*' -static '*) ;;
*) exec /bin/sh ./libtool "$@" ;;
esac

for word; do
	shift
	case $word in
	--silent | --tag=* | --mode=link | -static) ;;
	*.la) set -- "$@" ".libs/${word%.la}.a" ;;
	*) set -- "$@" "$word" ;;
	esac
done

# The builds for other processors name their linker.
case " $* " in *' -fuse-ld='*) exec "$@" ;; esac
# gold links a sanitizer's runtime in half the time, but prints a hundred harmless warnings about it.
command -v ld.gold >/dev/null || exec "$@"
messages=$("$@" -fuse-ld=gold 2>&1)
status=$?
[ -z "$messages" ] || printf '%s\n' "$messages" | grep -v "Cannot export local symbol '__asan_" >&2
exit $status
