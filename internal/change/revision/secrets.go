package revision

import (
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/redact"
	"github.com/pgrun/pgrun/internal/base/regexp"
)

// iterations is part of the stored format. Every run computes it for every secret. A guess costs more than one against
// the SCRAM verifiers (4,096) that root can read on the same hosts.
const iterations = 10_000

// Digests computes the digest of each secret once for all hosts. The zero value is ready to use.
type Digests struct{ known map[digestInput]string }

type digestInput struct{ salt, key, text string }

func (d *Digests) compute(salt, key, text string) string {
	input := digestInput{salt, key, text}
	if d.known == nil {
		d.known = map[digestInput]string{}
	}
	if d.known[input] == "" {
		const size = 16
		sum, _ := pbkdf2.Key(sha256.New, text, []byte(salt+"\x00"+key), iterations, size) // the size is valid
		d.known[input] = base64.RawStdEncoding.EncodeToString(sum)
	}
	return d.known[input]
}

var (
	// quantity matches a switch, or a short number with or without a unit.
	quantity = regexp.MustCompile(`^(?i:true|false|on|off|yes|no|-?\d{1,6}(?:\.\d+)? ?(?:[kmgt]i?b|[um]?s|min|[bmhd])?)$`)
	// secretName matches what redact.SoundsSecret does not: keys, and commands, which often include a login.
	secretName = regexp.MustCompile(`(?i)(?:keys?|salt|pepper|command|conninfo|dsn|licen[cs]e|authorization)$|webhook`)
	// customSetting matches a setting of an extension or an application, which may hold anything.
	customSetting  = regexp.MustCompile(`\.(?:parameters|settings|settings_in\.[^.]+)\.(\w+)\.\w+`)
	knownExtension = regexp.MustCompile(`^(?:pg_stat_\w+|auto_explain|pgaudit|cron|pg_partman_bgw|timescaledb|hnsw)$`)
	// token matches what may be generated, or the query of a URL.
	token = regexp.MustCompile(`[A-Za-z0-9+=]{24}|://\S*\?`)
)

// mayHoldSecret reports whether the value of an ordinary setting is better withheld. In doubt it is: the operator
// still sees that the key has changed.
func mayHoldSecret(key, text string) bool {
	name := key[strings.LastIndex(key, ".")+1:]
	if redact.SoundsSecret(name) {
		return text != "true" && text != "false"
	}
	if quantity.MatchString(text) {
		return false
	}
	if custom := customSetting.FindStringSubmatch(key); custom != nil && !knownExtension.MatchString(custom[1]) {
		return true
	}
	return secretName.MatchString(name) || token.MatchString(text) ||
		redact.HideByKey(text, "", func(string) bool { return false }) != text
}

func containsSecret(text string, secrets []string) bool {
	return slices.ContainsFunc(secrets, func(secret string) bool {
		return text == secret || len(secret) >= redact.MinSecret && strings.Contains(text, secret)
	})
}

// describeCertificates returns the names and fingerprints in a PEM text that has only certificates, or "".
func describeCertificates(text string) string {
	var names []string
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		certificate, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return ""
		}
		names = append(names, fmt.Sprintf("%s (SHA-256 %.8x)", certificate.Subject, sha256.Sum256(block.Bytes)))
	}
	return strings.Join(names, " and ")
}
