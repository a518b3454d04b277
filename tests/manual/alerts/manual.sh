# shellcheck shell=bash
# Sourced by the tests of the example rules. The caller sets $top.

# print_manual_rules GROUP: prints the rules file that has this group, without its comments.
print_manual_rules() {
	grep -v '^ *#' "${top:?}/etc/examples/logbroker-$1.yml"
}
