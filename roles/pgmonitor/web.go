package pgmonitor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"regexp"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
	"golang.org/x/crypto/bcrypt"
)

const (
	// scraper is the name under which the exporters know the password.
	scraper = "prometheus"
	// cost is low: nobody guesses a password of 16 characters, however fast each try is, and
	// the exporters compute this for their clients.
	cost = 5
)

var hashed = regexp.MustCompile(`(?m)^  ` + scraper + `: "(.*)"$`)

// certified reports whether the cluster has certificates.
func certified(v *runner.View) bool { return runner.Section[*pki.Role](v).On() }

// web is the file by which the exporters show a certificate and ask for the password. It has
// no more than a hash of that.
func (r *Role) web(v *runner.View) modules.Module {
	file := modules.File{Path: webPath(v), Attributes: modules.Attributes{Owner: "root", Group: account(v), Mode: 0o640}}
	return modules.Func{Name: file.String(), Find: func(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
		before, err := reader.ReadFile(ctx, file.Path, 0)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		hash, err := r.hash(before)
		if err != nil {
			return nil, err
		}
		file.Content = "# Written by pgrun.\n"
		if certified(v) {
			file.Content += fmt.Sprintf("tls_server_config:\n  cert_file: %s\n  key_file: %s\n", pki.FolderOf(v).Certificate(Name), pki.FolderOf(v).Key(Name))
		}
		file.Content += fmt.Sprintf("basic_auth_users:\n  %s: \"%s\"\n", scraper, hash)
		change, err := file.Check(ctx, reader)
		if change != nil {
			change.Before, change.After = nil, nil // a diff would show the hash
		}
		return change, err
	}}
}

// hash keeps the one in the file while that is of the password: each new one is different.
func (r *Role) hash(file []byte) (string, error) {
	password := []byte(r.Password.Reveal())
	if found := hashed.FindSubmatch(file); found != nil && bcrypt.CompareHashAndPassword(found[1], password) == nil {
		return string(found[1]), nil
	}
	hash, err := bcrypt.GenerateFromPassword(password, cost)
	return string(hash), err
}

// ask is a request of this host to one of its own exporters.
func (r *Role) ask(e exporter, v *runner.View) modules.Request {
	request := modules.Request{URL: e.address(v).URL("/"), User: scraper, Password: r.Password.Reveal()}
	if certified(v) {
		request.TLS = pki.FolderOf(v).TLS(Name)
	}
	return request
}
