package command

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/internal/ansible/vault"
	"github.com/pgrun/pgrun/internal/base/inputfile"
)

var errOneFile = errors.New("name one file: pgrun vault edit FILE, or pgrun vault create FILE")

// editFile edits an encrypted file. It keeps the file's password and vault id, unless --encrypt-vault-id is given.
func (v vaultCall) editFile(paths []string) error {
	if len(paths) != 1 || paths[0] == stream {
		return errOneFile
	}
	text, err := v.readInput(paths[0], vault.MaxFile)
	if err != nil {
		return err
	}
	if !vault.IsEncrypted(text) {
		return fmt.Errorf("%s: %w", paths[0], errNotEncrypted)
	}
	plain, key, err := v.keys.Open(text)
	if err != nil {
		return fmt.Errorf("%s: %w", paths[0], err)
	}
	if err := inputfile.CheckSize(int64(len(plain)), vault.MaxPlain); err != nil { // before the user starts editing
		return fmt.Errorf("%s: the content %w", paths[0], err)
	}
	if v.c.IsSet("encrypt-vault-id") {
		if key, err = v.encryptionKey(); err != nil {
			return err
		}
		return v.editAndEncrypt(paths[0], plain, key, true)
	}
	label, _ := vault.Label(text) // Open already parsed the header
	return v.editAndEncrypt(paths[0], plain, vault.NewKey(label, key.From, key.Password), false)
}

func (v vaultCall) createFile(paths []string) error {
	if len(paths) != 1 || paths[0] == stream {
		return errOneFile
	}
	if _, err := os.Lstat(paths[0]); err == nil {
		return fmt.Errorf("%s exists: change it with pgrun vault edit", paths[0])
	}
	key, err := v.encryptionKey()
	if err != nil {
		return err
	}
	return v.editAndEncrypt(paths[0], nil, key, true)
}

// editAndEncrypt opens the text in the editor, then encrypts the result and writes it to path. Unchanged text is
// written only if the "always" argument is true.
func (v vaultCall) editAndEncrypt(path string, plain []byte, key *vault.Key, always bool) error {
	if _, err := key.Password(); err != nil { // fail before the user starts editing
		return err
	}
	edited, failure := v.runEditor(filepath.Base(path), plain)
	if bytes.Equal(edited, plain) && (failure != nil || !always) {
		return failure
	}
	encrypted, err := key.Encrypt(edited)
	if err != nil {
		return err
	}
	if failure == nil {
		failure = v.writeOutput(path, encrypted)
	}
	if failure != nil {
		return rescueEdits(encrypted, failure)
	}
	return nil
}

// rescueEdits saves the encrypted edits to a temporary file, after they could not be written to the original file.
func rescueEdits(encrypted []byte, failure error) error {
	file, err := os.CreateTemp("", "pgrun-vault-rescued-")
	if err != nil {
		return errors.Join(failure, err)
	}
	_, err = file.Write(encrypted)
	if err := cmp.Or(err, file.Close()); err != nil {
		return errors.Join(failure, err)
	}
	return fmt.Errorf("%w; your changes are in %s, encrypted", failure, file.Name())
}

// runEditor opens the text in $EDITOR and returns the edited text, even if the editor fails.
func (v vaultCall) runEditor(name string, plain []byte) ([]byte, error) {
	// A signal must not kill pgrun while the plain text is on disk. The editor handles ^C.
	keys := make(chan os.Signal, 1)
	signal.Notify(keys, os.Interrupt, syscall.SIGQUIT)
	defer signal.Stop(keys)
	ctx, stop := signal.NotifyContext(v.c.Context, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	dir, err := os.MkdirTemp("", "pgrun-vault-")
	if err != nil {
		return plain, err
	}
	// This also removes the editor's swap and backup files.
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, plain, 0o600); err != nil {
		return plain, err
	}
	editor := cmp.Or(os.Getenv("EDITOR"), "vi") // may include arguments
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", "exec "+editor+` "$1"`, "sh", path)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, v.stdout, v.stderr
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGTERM) }, 5*time.Second
	failure := cmd.Run()
	if failure != nil {
		failure = fmt.Errorf("%s is unchanged, since the editor %s ($EDITOR) failed: %w", name, editor, failure)
	}
	edited, err := os.ReadFile(path)
	if err != nil {
		return plain, cmp.Or(failure, err)
	}
	return edited, failure
}
