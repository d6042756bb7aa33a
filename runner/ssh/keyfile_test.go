package ssh

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"errors"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/run/openssh"
)

// The operator compares the presented key with a file on the host, which has one for each type.
func TestAdviceNamesTheFileOfThePresentedKey(t *testing.T) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	key, err := ssh.NewPublicKey(&private.PublicKey)
	if err != nil {
		t.Fatal(err)
	}
	h := &hostKeys{files: []string{"known_hosts"}, origin: func(file string) string { return file }}
	for _, known := range [][]knownhosts.KnownKey{nil, {{Key: key}}} {
		err := h.explainError(&openssh.Target{KeyName: "db1:22"}, key, &knownhosts.KeyError{Want: known})
		failure, _ := errors.AsType[*advice.Problem](err)
		if failure == nil || !strings.Contains(failure.Advice().String(), "ssh-keygen -lf /etc/ssh/ssh_host_ecdsa_key.pub") {
			t.Errorf("%+v", failure)
		}
	}
}
