package pgmonitor

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"golang.org/x/crypto/bcrypt"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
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
	return modules.Func{Name: file.String(),
		Find: func(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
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
				file.Content += fmt.Sprintf("tls_server_config:\n  cert_file: %s\n  key_file: %s\n",
					pki.FolderOf(v).Certificate(Name), pki.FolderOf(v).Key(Name))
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

// usual is how long before the end of a certificate that is good for a year somebody has to hear
// of it. Authorities of others may sign for shorter: then a twelfth of that is enough, since site.yml
// renews it in its last third.
const usual = 30 * 24 * time.Hour

// certificates is a file of metrics that tells when the host's certificates end. Only pgrun
// renews them, so it is always right.
func certificates(v *runner.View) modules.Module {
	file := modules.File{Path: TextFilesOf(v) + "/pgrun_certificates.prom", Attributes: modules.Root(0o644)}
	return modules.Func{Name: file.String(), Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		places := [][2]string{{"authority", pki.FolderOf(v).Authority()}}
		for _, c := range v.Host.Certificates() {
			places = append(places, [2]string{c.Purpose, pki.FolderOf(v).Certificate(c.Purpose)})
		}
		var ends, spares strings.Builder
		for _, place := range places {
			c, err := certificate(ctx, r, place[1])
			if err != nil {
				return nil, err
			}
			if c == nil {
				continue
			}
			fmt.Fprintf(&ends, "pgrun_certificate_end_timestamp_seconds{purpose=%q} %d\n", place[0], c.NotAfter.Unix())
			if spare := c.NotAfter.Sub(c.NotBefore) / 12; spare < usual {
				fmt.Fprintf(&spares, "pgrun_certificate_spare_seconds{purpose=%q} %d\n", place[0], int(spare.Seconds()))
			}
		}
		file.Content = "# HELP pgrun_certificate_end_timestamp_seconds When a certificate that pgrun made ends.\n# TYPE pgrun_certificate_end_timestamp_seconds gauge\n" + ends.String()
		if spares.Len() > 0 {
			file.Content += "# HELP pgrun_certificate_spare_seconds How long before its end a certificate of a short life should be renewed.\n# TYPE pgrun_certificate_spare_seconds gauge\n" + spares.String()
		}
		return file.Check(ctx, r)
	}}
}

// certificate returns the first one of a file, nil if there is none yet.
func certificate(ctx context.Context, r modules.Reader, path string) (*x509.Certificate, error) {
	text, err := r.ReadFile(ctx, path, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode(text)
	if block == nil { // check mode foresees a file without its content
		return nil, nil
	}
	c, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return c, nil
}
