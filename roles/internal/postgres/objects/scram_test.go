package objects

import (
	"strings"
	"testing"
)

func TestVerifies(t *testing.T) {
	stored, err := newVerifier("correct horse")
	if err != nil {
		t.Fatal(err)
	}
	again, err := newVerifier("correct horse")
	if err != nil {
		t.Fatal(err)
	}
	if stored == again {
		t.Error("two verifiers have the same salt")
	}
	for _, c := range []struct {
		name, stored, password string
		want                   bool
	}{
		{"same", stored, "correct horse", true},
		{"other", stored, "battery staple", false},
		{"none stored", "", "correct horse", false},
		{"md5", "md5ab4f6f5c4b3e0d0d6e4a9d1e7d3a2b1c", "correct horse", false},
		{"cut", strings.TrimSuffix(stored, "="), "correct horse", false},
		{"endless", strings.Replace(stored, "$4096:", "$999999999:", 1), "correct horse", false},
		{"empty password", stored, "", false},
	} {
		if got := Verifies(c.stored, c.password); got != c.want {
			t.Errorf("%s: verifies is %v", c.name, got)
		}
	}
}

func TestVerifierRefusesWhatClientsEncodeDifferently(t *testing.T) {
	for _, password := range []string{"", "grün", "a\tb", "a\nb"} {
		if _, err := newVerifier(password); err == nil {
			t.Errorf("verifier of %q is no error", password)
		}
	}
}
