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

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/textfiles"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

const (
	// scrapeUser is the user name for the exporters' basic authentication.
	scrapeUser = "prometheus"
	// bcryptCost is low because the exporters compute the hash when clients make requests. That is safe: a password of 16
	// characters cannot be guessed at any speed.
	bcryptCost = 5
)

var hashLine = regexp.MustCompile(`(?m)^  ` + scrapeUser + `: "(.*)"$`)

// usesTLS reports whether the cluster has certificates.
func usesTLS(v *runner.View) bool { return runner.Section[*pki.Role](v).On() }

// webConfig writes the exporters' web configuration, which holds the paths of their certificate and key, and a hash of
// the password.
func (r *Role) webConfig(v *runner.View) modules.Module {
	file := modules.File{Path: webPath(v), Attributes: modules.Attributes{Owner: "root", Group: systemUser(v),
		Mode: 0o640}}
	return modules.Func{Name: file.String(),
		Find: func(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
			before, err := reader.ReadFile(ctx, file.Path, 0)
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return nil, err
			}
			hash, err := r.passwordHash(before)
			if err != nil {
				return nil, err
			}
			file.Content = "# Written by pgrun.\n"
			if usesTLS(v) {
				file.Content += fmt.Sprintf("tls_server_config:\n  cert_file: %s\n  key_file: %s\n",
					pki.FolderOf(v).Certificate(Name), pki.FolderOf(v).Key(Name))
			}
			file.Content += fmt.Sprintf("basic_auth_users:\n  %s: \"%s\"\n", scrapeUser, hash)
			change, err := file.Check(ctx, reader)
			if change != nil {
				change.Before, change.After = nil, nil // a diff would show the hash
			}
			return change, err
		}}
}

// passwordHash returns a hash of the password. It reuses the hash in file if that still matches, since a newly salted
// hash would change the file on every run.
func (r *Role) passwordHash(file []byte) (string, error) {
	password := []byte(r.Password.Reveal())
	if found := hashLine.FindSubmatch(file); found != nil && bcrypt.CompareHashAndPassword(found[1], password) == nil {
		return string(found[1]), nil
	}
	hash, err := bcrypt.GenerateFromPassword(password, bcryptCost)
	return string(hash), err
}

// exporterRequest returns a request from this host to one of its own exporters.
func (r *Role) exporterRequest(e exporter, v *runner.View) modules.Request {
	request := modules.Request{URL: e.listenAddress(v).URL("/"), User: scrapeUser, Password: r.Password.Reveal()}
	if usesTLS(v) {
		request.TLS = pki.FolderOf(v).TLS(Name)
	}
	return request
}

// defaultExpiryWarning is how long before a one-year certificate expires the alert fires. For a shorter-lived
// certificate from an external CA, the alert fires in the last twelfth of the lifetime. That is early enough, since
// site.yml renews certificates in the last third.
const defaultExpiryWarning = 30 * 24 * time.Hour

// certificateMetrics writes the expiry times of the host's certificates as metrics. Only pgrun renews the certificates,
// so the file is always current.
func certificateMetrics(v *runner.View) modules.Module {
	file := modules.File{Path: textfiles.DirOf(v) + "/pgrun_certificates.prom", Attributes: modules.Root(0o644)}
	return modules.Func{Name: file.String(), Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		places := [][2]string{{"authority", pki.FolderOf(v).Authority()}}
		for _, c := range v.Host.Certificates() {
			places = append(places, [2]string{c.Purpose, pki.FolderOf(v).Certificate(c.Purpose)})
		}
		var ends, spares strings.Builder
		for _, place := range places {
			c, err := readCertificate(ctx, r, place[1])
			if err != nil {
				return nil, err
			}
			if c == nil {
				continue
			}
			fmt.Fprintf(&ends, "pgrun_certificate_end_timestamp_seconds{purpose=%q} %d\n", place[0], c.NotAfter.Unix())
			if spare := c.NotAfter.Sub(c.NotBefore) / 12; spare < defaultExpiryWarning {
				fmt.Fprintf(&spares, "pgrun_certificate_spare_seconds{purpose=%q} %d\n", place[0], int(spare.Seconds()))
			}
		}
		file.Content = "# HELP pgrun_certificate_end_timestamp_seconds When a certificate that pgrun made ends.\n# TYPE " +
			"pgrun_certificate_end_timestamp_seconds gauge\n" + ends.String()
		if spares.Len() > 0 {
			file.Content += "# HELP pgrun_certificate_spare_seconds How long before its end a certificate of a short life " +
				"should be renewed.\n# TYPE pgrun_certificate_spare_seconds gauge\n" + spares.String()
		}
		return file.Check(ctx, r)
	}}
}

// readCertificate returns the first certificate in a file, or nil if there is none yet.
func readCertificate(ctx context.Context, r modules.Reader, path string) (*x509.Certificate, error) {
	text, err := r.ReadFile(ctx, path, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode(text)
	if block == nil { // check mode predicts the file without its content
		return nil, nil
	}
	c, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return c, nil
}
