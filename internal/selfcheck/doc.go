// Package selfcheck holds the tests of pgrun as a whole: the examples against all roles, and the rules that every
// source file must follow. They run in the root of the module.
package selfcheck
