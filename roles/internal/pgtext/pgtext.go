// Package pgtext carries names that are not valid UTF-8 from PostgreSQL through JSON and back.
//
// A database with the encoding SQL_ASCII accepts any bytes, and the shared catalogs hold each name in the encoding of
// the database in which it was created. The server refuses to send such names to a client that asks for UTF-8.
package pgtext

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

// Raw begins a psql script whose input and output the server neither converts nor checks.
const Raw = "SET client_encoding TO 'SQL_ASCII';\n"

// RawIfSQLASCII is like Raw, but only in a database whose encoding is SQL_ASCII. It prints nothing.
const RawIfSQLASCII = `SELECT pg_catalog.set_config('client_encoding',
  CASE WHEN pg_catalog.getdatabaseencoding() OPERATOR(pg_catalog.=) 'SQL_ASCII' THEN 'SQL_ASCII'
  ELSE pg_catalog.current_setting('client_encoding') END, false) AS client_encoding \gset
`

// conversionFailure matches the server's errors about bytes that it cannot send as UTF-8, in any language.
var conversionFailure = regexp.MustCompile(`UTF8.*0x[0-9a-f]{2}|0x[0-9a-f]{2}.*UTF8`)

// IsConversionFailure reports whether a script may succeed with Raw.
func IsConversionFailure(err error) bool {
	return err != nil && conversionFailure.MatchString(err.Error())
}

// Escape replaces each byte that is not valid UTF-8 by U+FFFD and the byte's two hexadecimal digits. encoding/json
// would drop the digits, and so confuse different names.
func Escape(text []byte) []byte {
	if utf8.Valid(text) {
		return text
	}
	var escaped []byte
	for len(text) > 0 {
		r, size := utf8.DecodeRune(text)
		if r == utf8.RuneError && size == 1 {
			escaped = fmt.Appendf(escaped, "%c%02X", utf8.RuneError, text[0])
		} else {
			escaped = append(escaped, text[:size]...)
		}
		text = text[size:]
	}
	return escaped
}

var escapedByte = regexp.MustCompile(`\x{FFFD}[89A-F][0-9A-F]`)

// Unescape returns the bytes that the server has for a name.
func Unescape(name string) string {
	if !strings.ContainsRune(name, utf8.RuneError) {
		return name
	}
	return escapedByte.ReplaceAllStringFunc(name, func(escape string) string {
		value, _ := strconv.ParseUint(escape[len(escape)-2:], 16, 8) // the pattern admits only digits
		return string([]byte{byte(value)})
	})
}

// QuoteLiteral returns a string as an SQL literal that an operator can paste.
func QuoteLiteral(text string) string {
	quoted := strings.ReplaceAll(text, "'", "''")
	if Unescape(text) == text && !strings.Contains(text, `\`) {
		return "'" + quoted + "'"
	}
	toHex := func(escape string) string { return `\x` + escape[len(escape)-2:] }
	return "E'" + escapedByte.ReplaceAllStringFunc(strings.ReplaceAll(quoted, `\`, `\\`), toHex) + "'"
}
