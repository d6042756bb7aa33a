package scaffold

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/roles/pki"
)

// MakeAuthority makes what the inventories of init name in their section pki. An
// authority that is there stays: a new one would make all certificates worthless.
func MakeAuthority(out io.Writer, folder string) error { return makeAuthority(out, folder, "ca") }

func makeAuthority(out io.Writer, folder, name string) error {
	certificate, key := filepath.Join(folder, name+".crt"), filepath.Join(folder, "secrets", name+".key")
	_, noCertificate := os.Lstat(certificate)
	_, noKey := os.Lstat(key)
	switch {
	case noCertificate == nil && noKey == nil:
		_, err := fmt.Fprintf(out, "%s was there already. Use it for this cluster only: hosts of one cluster could get into the etcd of another\n", certificate)
		return err
	case noCertificate == nil || noKey == nil:
		return usagef("%s and %s belong together, and one of them is missing: bring it back, or move the other one away", certificate, key)
	}
	return newAuthority(certificate, key)
}

// NextAuthority makes the authority that is to replace the inventory's, and says what to do.
func NextAuthority(out io.Writer, folder string) error {
	certificate, key := filepath.Join(folder, "next.crt"), filepath.Join(folder, "secrets", "next.key")
	for _, path := range []string{certificate, key} {
		if _, err := os.Lstat(path); err == nil {
			return usagef("%s exists already: use it for rotate-ca.yml, or move %s and %s away if no inventory names them", path, certificate, key)
		}
	}
	if err := newAuthority(certificate, key); err != nil {
		return err
	}
	_, err := fmt.Fprintf(out, `wrote %s and its key, %s. Next:

1. Give clients that verify the server a file with both certificates: this one and that of
   pki.ca_certificate. Clients that have only the old one cannot connect after step 3.
2. Write into the section pki of the inventory:

     next_certificate: !file next.crt
     next_key: !file secrets/next.key

3. Run pgrun rotate-ca.yml. At its end it says what to change in the inventory.
`, certificate, key)
	return err
}

func newAuthority(certificate, key string) error {
	public, private, err := pki.NewAuthority("pgrun's authority")
	if err != nil {
		return fmt.Errorf("make an authority: %w", err)
	}
	if err := os.Mkdir(filepath.Dir(key), 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return usagef("init: %v", err)
	}
	if err := create(key, private, 0o600); err != nil {
		return err
	}
	return create(certificate, public, 0o644)
}

// passwordFile matches each file with a password that an inventory of init names.
var passwordFile = regexp.MustCompile(`!file secrets/([a-z]+)\b[^.]`)

// makeSecrets makes the passwords that an inventory names, where there are none yet.
func makeSecrets(folder string, password *regexp.Regexp, text []byte) error {
	for _, found := range password.FindAllSubmatch(text, -1) {
		path := filepath.Join(folder, "secrets", string(found[1]))
		if _, err := os.Lstat(path); err == nil {
			continue
		}
		if err := create(path, []byte(rand.Text()+"\n"), 0o600); err != nil {
			return err
		}
	}
	return nil
}

// ExistsAlready refuses to overwrite a file.
func ExistsAlready(path string) error {
	return usagef("%s exists already and is left as it is; name another file: pgrun init FILE. "+
		"That also makes ca.crt and the passwords in secrets/ beside it, where they are missing", path)
}

// create writes a new file. With O_EXCL an existing file or link is never written to.
func create(path string, text []byte, mode fs.FileMode) error {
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
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}
