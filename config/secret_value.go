package config

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// checked returns a secret without what editors and programs write around it. It refuses what cannot be one.
// pos is where its source is named.
func checked(pos Pos, what, value string) (string, error) {
	if wide := wideEncoding([]byte(value)); wide != "" {
		return "", fmt.Errorf("%s is %s: save it as UTF-8", what, wide)
	}
	value, remarks := trimmed(strings.TrimSuffix(strings.TrimSuffix(value, "\n"), "\r"))
	switch {
	case value == "":
		return "", fmt.Errorf("%s is empty", what)
	case !utf8.ValidString(value) || strings.ContainsRune(value, 0):
		return "", fmt.Errorf("%s is not text: a secret is UTF-8 without NUL bytes", what)
	}
	for _, remark := range remarks {
		if pos.source != nil && pos.source.problems != nil {
			pos.source.problems.Warn(pos, "", "%s %s", what, remark)
		}
	}
	return value, nil
}

// trimmed returns a secret without a byte order mark and empty last lines. It remarks on all that cannot be seen,
// since another program may read the same file otherwise. A space stays: a cluster may have the password with it.
func trimmed(value string) (secret string, remarks []string) {
	value, marked := strings.CutPrefix(value, bom)
	if marked {
		remarks = append(remarks, "begins with a byte order mark, which pgrun leaves out: save it as UTF-8 without BOM")
	}
	line, rest, more := strings.Cut(value, "\n")
	if strings.TrimSpace(rest) != "" {
		return value, remarks // a key or a certificate, whose end does not matter
	}
	if more {
		value = strings.TrimSuffix(line, "\r")
		remarks = append(remarks, "ends with empty lines, which pgrun leaves out: delete them")
	}
	if strings.TrimSpace(value) != value {
		remarks = append(remarks, "has a space at its beginning or end, which is a part of the secret: "+
			"delete it, unless those who log in use it too")
	}
	return value, remarks
}
