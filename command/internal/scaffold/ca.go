package scaffold

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/roles/pki"
)

// MakeAuthority creates the CA that the pki section of a new inventory refers to. It keeps an existing CA, because a
// new one would invalidate all certificates. It also keeps secrets/, which has the CA's key, out of git.
func MakeAuthority(out io.Writer, dir string) error {
	if err := ensureCA(out, dir, "ca"); err != nil {
		return err
	}
	path := filepath.Join(dir, "secrets", ".gitignore")
	if _, err := os.Lstat(path); err == nil {
		return nil
	}
	// The file itself is committed, so that it also covers secrets that are copied into a clone.
	return createFile(path, []byte("*\n!.gitignore\n"), 0o600)
}

func ensureCA(out io.Writer, dir, name string) error {
	certificate, key := filepath.Join(dir, name+".crt"), filepath.Join(dir, "secrets", name+".key")
	_, noCertificate := os.Lstat(certificate)
	_, noKey := os.Lstat(key)
	switch {
	case noCertificate == nil && noKey == nil:
		_, err := fmt.Fprintf(out, "%s already exists. Use it for this cluster only: with a shared CA, hosts of one "+
			"cluster could access the etcd of another\n", certificate)
		return err
	case noCertificate == nil:
		return usagef("%s and %s belong together, but the key is missing\n%s\n"+
			"For a new cluster, run pgrun init in another directory.", certificate, key, adviseCopy(dir))
	case noKey == nil:
		return usagef("%s and %s belong together, but one of them is missing: restore it, or move the other one away",
			certificate, key)
	}
	return createCA(certificate, key)
}

// FirstAuthority creates the CA for an inventory that has none, and prints the lines to add.
func FirstAuthority(out io.Writer, dir string) error {
	if err := MakeAuthority(out, dir); err != nil {
		return err
	}
	_, err := fmt.Fprintf(out, `the CA is %s, and its key is %s. Next:

1. Add these lines to the variables of a group that has all hosts of the cluster:

     pki:
       ca_certificate: !file ca.crt
       ca_key: !file secrets/ca.key
       members: true
       required: true

2. Run pgrun site.yml. If the cluster is running, first see with --check whether it has clients without TLS.
`, filepath.Join(dir, "ca.crt"), filepath.Join(dir, "secrets", "ca.key"))
	return err
}

// NextAuthority creates the CA that will replace the inventory's current one, and prints the next steps.
func NextAuthority(out io.Writer, dir string) error {
	certificate, key := filepath.Join(dir, "next.crt"), filepath.Join(dir, "secrets", "next.key")
	for _, path := range []string{certificate, key} {
		if _, err := os.Lstat(path); err == nil {
			return usagef("%s exists already: use it for rotate-ca.yml, or move %s and %s away if no inventory names them", path,
				certificate, key)
		}
	}
	if err := createCA(certificate, key); err != nil {
		return err
	}
	_, err := fmt.Fprintf(out, `wrote %s and its key, %s. Next:

1. Clients that verify the server need a file with both certificates: this one and the one in
   pki.ca_certificate. Clients that have only the old one cannot connect after step 3.
2. Add these keys to the pki section of the inventory:

     next_certificate: !file next.crt
     next_key: !file secrets/next.key

3. Run pgrun rotate-ca.yml. At the end it shows what to change in the inventory.
`, certificate, key)
	return err
}

func createCA(certificate, key string) error {
	public, private, err := pki.NewAuthority("pgrun's authority")
	if err != nil {
		return fmt.Errorf("cannot create a CA: %w", err)
	}
	if err := os.Mkdir(filepath.Dir(key), 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return usagef("init: %v", err)
	}
	if err := createFile(key, private, 0o600); err != nil {
		return err
	}
	return createFile(certificate, public, 0o644)
}

// passwordFile matches each reference to a password file in a new inventory.
var passwordFile = regexp.MustCompile(`!file secrets/([a-z]+)\b[^.]`)

// makeSecrets generates the missing password files that an inventory refers to.
func makeSecrets(dir string, password *regexp.Regexp, text []byte) error {
	for _, found := range password.FindAllSubmatch(text, -1) {
		path := filepath.Join(dir, "secrets", string(found[1]))
		if _, err := os.Lstat(path); err == nil {
			continue
		}
		if err := createFile(path, []byte(newPassword()+"\n"), 0o600); err != nil {
			return err
		}
	}
	return nil
}

// newPassword returns a random password with a letter and a digit, which passwordcheck requires.
func newPassword() string {
	const digits = "234567"
	for {
		if text := rand.Text(); strings.ContainsAny(text, digits) && strings.Trim(text, digits) != "" {
			return text
		}
	}
}

// ExistsAlready returns the error for a file that init refuses to overwrite.
func ExistsAlready(path string) error {
	return usagef("%s exists already and is left as it is\n%s\n"+
		"For a new cluster, name another file: pgrun init FILE. That command also creates ca.crt and the passwords in\n"+
		"secrets/ next to FILE, if they are missing.", path, adviseCopy(filepath.Dir(path)))
}

// adviseCopy is for a user who runs init because a clone of the repository has no secrets.
func adviseCopy(dir string) string {
	return "If the cluster is running and you lack its secrets, copy " + filepath.Join(dir, "secrets") +
		"/ from a colleague or from your backup.\nDo not create new secrets for a running cluster. " +
		"New passwords lock out its clients, and cannot decrypt its backups.\n" +
		"If no copy is left, see docs/secrets.md#secrets-is-lost."
}

// createFile writes a new file. O_EXCL ensures that it never writes to an existing file or through a link.
func createFile(path string, text []byte, mode fs.FileMode) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if errors.Is(err, fs.ErrExist) {
		return ExistsAlready(path)
	}
	if err != nil {
		return usagef("init: %v", err)
	}
	if _, err = f.Write(text); err == nil {
		err = f.Close()
	}
	if err != nil {
		return fmt.Errorf("cannot write %s: %w", path, err)
	}
	return nil
}
