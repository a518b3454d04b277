# shellcheck shell=bash
# Sourced by the tests of the rules in logbroker-operations(7). The caller sets $top.

# print_manual_rules GROUP: prints the rules file that has this group.
print_manual_rules() {
	sed -n "/^- name: $1\$/,/^\.Ed/ { s/^- name/groups:\n&/; /^\.Ed/!p }" "${top:?}/man/logbroker-operations.7"
}
