// Package escape writes strings in the grammars of services' files. Package modules/quote does so for shells and SQL.
// ARCHITECTURE.md lists each target and its writer.
package escape

import (
	"net/url"
	"strconv"
	"strings"
)

// ServerSetting returns a line of postgresql.conf.
func ServerSetting(name, value string) string {
	return name + " = '" + strings.NewReplacer(`\`, `\\`, `'`, `''`, "\n", `\n`, "\r", `\r`).Replace(value) + "'\n"
}

// Passfile returns a field of libpq's password file, which cannot hold a line break.
func Passfile(field string) string { return strings.NewReplacer(`\`, `\\`, ":", `\:`).Replace(field) }

// Label returns the quoted value of a label in Prometheus's text format. That has only three escapes, and one line that
// is not UTF-8 invalidates a whole file.
func Label(value string) string {
	value = strings.ToValidUTF8(value, "\uFFFD")
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`).Replace(value) + `"`
}

// URL returns a segment of a URL's path, or a value of its query. It leaves no +, which only some readers take for a
// space.
func URL(part string) string { return strings.ReplaceAll(url.QueryEscape(part), "+", "%20") }

// UnitText returns a line of text for a setting of a systemd unit that expands specifiers, such as Description.
func UnitText(text string) string { return strings.ReplaceAll(text, "%", "%%") }

// UnitArgument returns a quoted argument for a command line of a systemd unit.
func UnitArgument(argument string) string {
	return strings.ReplaceAll(UnitText(strconv.Quote(argument)), "$", "$$")
}

// UnitVariable returns a line of a systemd unit's EnvironmentFile.
func UnitVariable(name, value string) string {
	return name + `="` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "`", "\\`").Replace(value) + "\"\n"
}
