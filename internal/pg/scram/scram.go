// Package scram computes and checks SCRAM-SHA-256 verifiers. Callers normalize passwords that are not ASCII.
package scram

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"
)

// scramIterations is PostgreSQL's default (scram_iterations).
const scramIterations = 4096

// NewVerifier computes what PostgreSQL stores for a password (RFC 5802, RFC 7677), so that the password itself never
// reaches the server or its log.
func NewVerifier(password string) (string, error) {
	salt := make([]byte, 16)
	_, _ = rand.Read(salt) // never fails
	return verifierWith(password, salt, scramIterations)
}

func verifierWith(password string, salt []byte, iterations int) (string, error) {
	salted, err := pbkdf2.Key(sha256.New, password, salt, iterations, sha256.Size)
	if err != nil {
		return "", err
	}
	client := sha256.Sum256(hmacSHA256(salted, "Client Key"))
	encode := base64.StdEncoding.EncodeToString
	return fmt.Sprintf("SCRAM-SHA-256$%d:%s$%s:%s", iterations, encode(salt), encode(client[:]),
		encode(hmacSHA256(salted, "Server Key"))), nil
}

func hmacSHA256(key []byte, text string) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(text))
	return h.Sum(nil)
}

// Verifies reports whether a stored verifier matches the password.
func Verifies(stored, password string) bool {
	salt, iterations, ok := parseVerifier(stored)
	if !ok {
		return false
	}
	same, err := verifierWith(password, salt, iterations)
	return err == nil && subtle.ConstantTimeCompare([]byte(same), []byte(stored)) == 1
}

func parseVerifier(stored string) (salt []byte, iterations int, ok bool) {
	parts := strings.Split(stored, "$")
	if len(parts) != 3 || parts[0] != "SCRAM-SHA-256" {
		return nil, 0, false
	}
	count, encoded, found := strings.Cut(parts[1], ":")
	iterations, err := strconv.Atoi(count)
	// Cap the iterations, since a higher scram_iterations would take too long to verify.
	if !found || err != nil || iterations < 1 || iterations > 10_000_000 {
		return nil, 0, false
	}
	salt, err = base64.StdEncoding.DecodeString(encoded)
	return salt, iterations, err == nil
}
