package config

import (
	"fmt"
	"reflect"
	"strings"
	"unicode/utf8"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

const hidden = "***"

// Shortest is the least length of a role's secret, in bytes. A shorter one
// cannot be hidden wherever it appears, since other words contain it too.
const Shortest = 8

// Short returns the problem with a secret that is too short, and what to do. It
// returns "" if the secret is long enough, not set, or not known here.
func (s Secret) Short() string {
	if n := len(s.Reveal()); n > 0 && n < Shortest {
		return fmt.Sprintf("has %d bytes and needs at least %d: a shorter one is easily guessed, and cannot be kept out of logs; make one with `openssl rand -base64 24`", n, Shortest)
	}
	return ""
}

// PlainSecret is the warning at a secret that is written where it is used.
const PlainSecret = "a secret in plain text: take it from !env NAME, !file path or !command [argv]"

const sources = "!env NAME, !file path, !command [argv], !ssm NAME or !secretsmanager NAME"

// Secret is a value that is never printed: formatted or marshalled in any way,
// it is ***. The value is behind a pointer, so that %v of a struct with a
// Secret shows nothing of it.
type Secret struct {
	value      *string
	unresolved bool // the source is known, the value not yet
}

// NewSecret returns a value as a Secret.
func NewSecret(value string) Secret { return Secret{value: &value} }

// Reveal returns the value. It returns "" if the secret is not set, or not
// known here: the controller resolves a secret only when it sends it.
func (s Secret) Reveal() string {
	if s.value == nil {
		return ""
	}
	return *s.value
}

// IsSet reports whether there is a value that is not empty, whether it is
// known here or not.
func (s Secret) IsSet() bool { return s.unresolved || s.value != nil && *s.value != "" }

func (s Secret) String() string { return hidden }

// GoString hides the value from %#v.
func (s Secret) GoString() string { return hidden }

// Format hides the value from every verb.
func (s Secret) Format(f fmt.State, _ rune) { fmt.Fprint(f, hidden) }

// MarshalText hides the value from JSON and other encoders.
func (s Secret) MarshalText() ([]byte, error) { return []byte(hidden), nil }

// MarshalYAML hides the value.
func (s Secret) MarshalYAML() (any, error) { return hidden, nil }

// tagSecret marks a value that Resolve found. It cannot be written in a file.
const tagSecret = "!secret"

var envName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)

// isSource reports whether a node names the source of a secret.
func isSource(n *yaml.Node) bool {
	switch n.ShortTag() {
	case "!env", "!file", "!command", TagSSM, TagSecretsManager, "!vault", "!vault-encrypted", tagDerived:
		return true
	}
	return false
}

// IsSource reports whether a node names the source of a secret, and in the
// right way: then the node itself contains no secret.
func IsSource(n *yaml.Node) bool {
	return isSource(n) && sourceFault(n) == ""
}

// secret decodes a secret. One that names its source is set, but its value is
// not known before Resolve. One that is written wrongly is set too, so that it
// is not also reported as missing.
func (d *decoder) secret(n *yaml.Node, out reflect.Value, path string) {
	if n.ShortTag() == tagSecret && n.Kind == yaml.ScalarNode {
		out.Set(reflect.ValueOf(NewSecret(n.Value)))
		return
	}
	pos := d.files.Pos(n)
	fault := d.secretFault(n)
	switch {
	case fault != "":
		pos.secret = true
		d.problems.add(Problem{Pos: pos, Path: path, Message: fault, decoding: true})
	case !isSource(n):
		pos.conceal()
		out.Set(reflect.ValueOf(NewSecret(n.Value)))
		if n.Value != "" && !pos.vaulted() {
			d.problems.Warn(pos, path, PlainSecret)
		}
		return
	}
	out.Set(reflect.ValueOf(Secret{unresolved: true}))
}

// secretFault returns what is wrong with how a secret is written, without
// showing any of it.
func (d *decoder) secretFault(n *yaml.Node) string {
	switch {
	case isSource(n):
		return sourceFault(n)
	case !isPlainTag(n):
		return "an unknown tag: write quotes around a secret that begins with !, or take it from " + sources
	case n.Kind != yaml.ScalarNode:
		return "a secret is expected, not " + kindOf(n) + ": write quotes around one that begins with a bracket, or take it from " + sources
	case d.isTemplate(n):
		return notTemplate
	}
	switch n.ShortTag() {
	case "!!bool", "!!int", "!!float":
		return "a secret is text: write it with quotes, or take it from " + sources
	}
	return ""
}

// sourceFault returns what is wrong with how a source is written.
func sourceFault(n *yaml.Node) string {
	switch tag := n.ShortTag(); {
	case tag == "!env" && !envName.MatchString(n.Value):
		return "!env takes the name of an environment variable: !env PGPASSWORD"
	case tag == "!file" && n.Value == "":
		return "!file takes a path: !file secrets/replication"
	case tag == "!command":
		return commandFault(n)
	case IsVault(n):
		return vaultFault(n)
	}
	return storedFault(n)
}

func commandFault(n *yaml.Node) string {
	if n.Kind != yaml.SequenceNode || len(n.Content) == 0 {
		return "!command takes a list of arguments, not a line: !command [pass, show, db/replication]"
	}
	for _, argument := range n.Content {
		if argument.Kind != yaml.ScalarNode || IsNull(argument) || !isPlainTag(argument) {
			return "each argument of !command must be text"
		}
	}
	return ""
}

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
