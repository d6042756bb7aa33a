package config

import (
	"fmt"
	"reflect"
	"strings"
	"unicode/utf8"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/inputfile"
	"github.com/pgrun/pgrun/internal/base/redact"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

// Short returns an error message, including how to fix it, if the secret is too short. It returns "" if the secret is
// long enough, not set, or not resolved.
func (s Secret) Short() string {
	if n := len(s.Reveal()); n > 0 && n < redact.MinSecret {
		return fmt.Sprintf("has %d bytes and needs at least %d: a shorter one is easily guessed, and "+
			"cannot be kept out of logs; make one with `openssl rand -base64 24`", n, redact.MinSecret)
	}
	return ""
}

// plainSecretWarning is the warning for a secret written inline.
const plainSecretWarning = "a secret in plain text: take it from !env NAME, !file path or !command [argv]"

const sourceSyntax = "!env NAME, !file path, !command [argv], !ssm NAME or !secretsmanager NAME"

// Secret is a value that is never printed: it formats and marshals as ***. The value is behind a pointer, so that %v of
// a struct that contains a Secret does not reveal it.
type Secret struct {
	value      *string
	unresolved bool   // the source is known, but the value is not fetched yet
	withheld   string // on a host: the key of a secret that the run goes without
}

// NewSecret returns a value as a Secret.
func NewSecret(value string) Secret { return Secret{value: &value} }

// Reveal returns the value, or "" if the secret is not set or not yet fetched. The controller fetches a secret only
// when sending it to a host. On a host, Reveal panics for a secret that ResolveNeeded has left out, so that an empty
// string never takes its place.
func (s Secret) Reveal() string {
	if s.withheld != "" {
		panic("this playbook uses the secret " + s.withheld + ", which could not be read: provide it, and run again")
	}
	if s.value == nil {
		return ""
	}
	return *s.value
}

// IsSet reports whether the secret has a non-empty value, or a source such as !env that is not fetched yet.
func (s Secret) IsSet() bool { return s.unresolved || s.value != nil && *s.value != "" }

func (s Secret) String() string { return redact.Hidden }

// GoString hides the value from %#v.
func (s Secret) GoString() string { return redact.Hidden }

// Format hides the value from every format verb.
func (s Secret) Format(f fmt.State, _ rune) { fmt.Fprint(f, redact.Hidden) }

// MarshalText hides the value from JSON and other encoders.
func (s Secret) MarshalText() ([]byte, error) { return []byte(redact.Hidden), nil }

// MarshalYAML hides the value.
func (s Secret) MarshalYAML() (any, error) { return redact.Hidden, nil }

// tagSecret marks a value fetched by Resolve. It is not allowed in files.
const tagSecret = "!secret"

// tagWithheld marks a secret that ResolveNeeded has left out. The value is its key. It is not allowed in files.
const tagWithheld = "!withheld"

// isResolved reports whether a node has replaced the source of a secret.
func isResolved(n *yaml.Node) bool { return n.ShortTag() == tagSecret || n.ShortTag() == tagWithheld }

var envName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)

// quotedTag matches a string that was meant as the source of a secret.
var quotedTag = regexp.MustCompile(
	`^\s*!(env|file|command|ssm|secretsmanager|vault|vault-encrypted|unsafe)([\s\[]|$)`)

// isSource reports whether a node names the source of a secret.
func isSource(n *yaml.Node) bool {
	switch n.ShortTag() {
	case "!env", "!file", "!command", yamlnode.TagSSM, yamlnode.TagSecretsManager, "!vault", "!vault-encrypted",
		tagDerived:
		return true
	}
	return false
}

// IsSource reports whether a node is a well-formed reference to a secret, such as !env NAME. Such a node does not
// contain the secret itself.
func IsSource(n *yaml.Node) bool {
	return isSource(n) && sourceFault(n) == ""
}

// decodeSecret decodes a Secret without fetching its value from a source such as !env NAME.
func (d *decoder) decodeSecret(n *yaml.Node, out reflect.Value, path string) {
	if n.ShortTag() == tagWithheld {
		secret := Secret{unresolved: true}
		if d.sent { // the controller only validates secrets, and skips those without a value
			secret.withheld = n.Value
		}
		out.Set(reflect.ValueOf(secret))
		return
	}
	// A malformed secret counts as set, so that it is not also reported as missing.
	if n.ShortTag() == tagSecret && n.Kind == yaml.ScalarNode {
		out.Set(reflect.ValueOf(NewSecret(n.Value)))
		return
	}
	pos := d.files.Pos(n)
	fault := d.secretFault(n)
	switch {
	case fault != "":
		pos.secret = true
		d.problems.addProblem(Problem{Pos: pos, Path: path, Message: fault, decoding: true})
	case !isSource(n):
		pos.markSecret()
		out.Set(reflect.ValueOf(NewSecret(n.Value)))
		if n.Value != "" && !pos.isVaulted() {
			d.problems.addProblem(Problem{Pos: pos, Path: path, Message: plainSecretWarning, Warning: true, plain: true})
		}
		return
	}
	out.Set(reflect.ValueOf(Secret{unresolved: true}))
}

// secretFault returns the syntax error in a secret, or "". The message never quotes the secret.
func (d *decoder) secretFault(n *yaml.Node) string {
	switch {
	case isSource(n):
		return sourceFault(n)
	case !isPlainTag(n):
		return "an unknown tag: write quotes around a secret that begins with !, or take it from " + sourceSyntax
	case n.Kind != yaml.ScalarNode:
		return "a secret is expected, not " + kindOf(n) + ": write quotes around a secret that begins with a bracket, or " +
			"take it from " + sourceSyntax
	case d.isTemplate(n):
		return notTemplate
	case quotedTag.MatchString(n.Value):
		return "begins with one of pgrun's tags, but as a string, which would itself become the secret: write the tag " +
			"in YAML and without quotes, as in password: !file secrets/app"
	}
	switch n.ShortTag() {
	case "!!bool", "!!int", "!!float":
		return "a secret must be a string: write it with quotes, or take it from " + sourceSyntax
	}
	return ""
}

// sourceFault returns the syntax error in a secret source, or "".
func sourceFault(n *yaml.Node) string {
	switch tag := n.ShortTag(); {
	case tag == "!env" && !envName.MatchString(n.Value):
		return "!env takes the name of an environment variable: !env PGPASSWORD"
	case tag == "!file" && n.Value == "":
		return "!file takes a path: !file secrets/replication"
	case tag == "!command":
		return commandFault(n)
	case yamlnode.IsVault(n):
		return vaultFault(n)
	}
	return storedFault(n)
}

func commandFault(n *yaml.Node) string {
	if n.Kind != yaml.SequenceNode || len(n.Content) == 0 {
		return "!command takes a list of arguments, not a single string: !command [pass, show, db/replication]"
	}
	for _, argument := range n.Content {
		if argument.Kind != yaml.ScalarNode || yamlnode.IsNull(argument) || !isPlainTag(argument) {
			return "each argument of !command must be a string"
		}
	}
	return ""
}

// cleanSecret strips what editors and programs add around a secret, such as a final newline, and rejects empty or
// binary values. pos is the position of the secret's source.
func cleanSecret(pos Pos, what, value string) (string, error) {
	value, remarks := trimSecret(value)
	switch {
	case value == "":
		return "", fmt.Errorf("%s is empty", what)
	case !utf8.ValidString(value) || strings.ContainsRune(value, 0):
		return "", fmt.Errorf("%s is not text: a secret must be UTF-8 without NUL bytes", what)
	}
	for _, remark := range remarks {
		if pos.source != nil && pos.source.problems != nil {
			pos.source.problems.Warn(pos, "", "%s %s", what, remark)
		}
	}
	return value, nil
}

// trimSecret decodes a secret, and strips its trailing empty lines. It returns warnings about anything that other
// programs may read differently.
func trimSecret(saved string) (secret string, remarks []string) {
	value := string(inputfile.Decode([]byte(saved)))
	if value != saved {
		remarks = append(remarks, "begins with a byte order mark, which pgrun leaves out: save it as UTF-8 without BOM")
	}
	value = strings.TrimSuffix(strings.TrimSuffix(value, "\n"), "\r")
	line, rest, more := strings.Cut(value, "\n")
	if strings.TrimSpace(rest) != "" {
		return value, remarks // a multi-line key or certificate, where trailing lines do not matter
	}
	if more {
		value = strings.TrimSuffix(line, "\r")
		remarks = append(remarks, "ends with empty lines, which pgrun leaves out: delete them")
	}
	// Leading and trailing spaces cause a warning but are kept: they may be part of a password in use.
	if strings.TrimSpace(value) != value {
		remarks = append(remarks, "has a space at its beginning or end, which counts as part of the secret: "+
			"delete the space, unless it really is part of the password")
	}
	return value, remarks
}
