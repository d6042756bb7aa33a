package pki

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// stage is how far a host is in the replacement of the authority. Its own files say
// that, so site.yml neither takes back what rotate-ca.yml has done nor runs ahead of it.
type stage struct {
	trusted string // the authorities that this host should know now, in PEM
	signs   signer
}

// signer is the authority that signs for a host now.
type signer struct {
	authority *x509.Certificate
	next      bool // the one of next_certificate
}

func (s signer) signed(c *x509.Certificate) bool { return c.CheckSignatureFrom(s.authority) == nil }

// stage finds out how far a host is. If the next authority signed any of its certificates,
// all hosts know that authority, and it may sign the others too. If it signed none, all hosts
// still know the old one.
func (r *Role) stage(ctx context.Context, v *runner.View, h modules.Reader) (stage, error) {
	current, err := certificates(string(r.CACertificate))
	if err != nil {
		return stage{}, fmt.Errorf("ca_certificate: %w", err)
	}
	now := stage{trusted: string(r.CACertificate), signs: signer{authority: current[0]}}
	if r.NextCertificate == "" {
		return now, nil
	}
	next, err := r.next()
	if err != nil {
		return stage{}, err
	}
	text, list, err := trusted(ctx, v, h)
	if err != nil {
		return stage{}, err
	}
	own, err := shown(ctx, v, h)
	if err != nil {
		return stage{}, err
	}
	began := slices.ContainsFunc(own, next.signed)
	if contains(list, next.authority) {
		now.trusted = text
		began = began || !contains(list, current[0])
	} else if began { // somebody has damaged the file
		now.trusted = r.both()
	}
	if began {
		now.signs = next
	}
	return now, nil
}

// next returns the authority that follows.
func (r *Role) next() (signer, error) {
	list, err := certificates(string(r.NextCertificate))
	if err != nil {
		return signer{}, fmt.Errorf("next_certificate: %w", err)
	}
	return signer{authority: list[0], next: true}, nil
}

// both are the authorities that hosts know while one replaces the other.
func (r *Role) both() string {
	return strings.TrimRight(string(r.CACertificate), "\n") + "\n" + string(r.NextCertificate)
}

// trusted returns the authorities that a host knows; none if their file is damaged.
func trusted(ctx context.Context, v *runner.View, h modules.Reader) (text string, list []*x509.Certificate, err error) {
	content, err := h.ReadFile(ctx, FolderOf(v).Authority(), 0)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil, nil
	}
	list, _ = certificates(string(content))
	return string(content), list, err
}

// shown returns the certificates that the services of a host show.
func shown(ctx context.Context, v *runner.View, h modules.Reader) ([]*x509.Certificate, error) {
	var own []*x509.Certificate
	for _, c := range v.Host.Certificates() {
		content, err := h.ReadFile(ctx, FolderOf(v).Certificate(c.Purpose), 0)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		if list, err := certificates(string(content)); err == nil {
			own = append(own, list[0])
		}
	}
	return own, nil
}

func contains(list []*x509.Certificate, c *x509.Certificate) bool {
	return slices.ContainsFunc(list, c.Equal)
}

// known is the step that writes the authorities which a host knows. Its diff names them.
func known(v *runner.View, text string) modules.Module {
	file := modules.File{Path: FolderOf(v).Authority(), Content: text, Attributes: modules.Root(0o644)}
	return modules.Func{Name: file.String(), Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		change, err := file.Check(ctx, r)
		if change != nil {
			change.Before, change.After = ends(change.Before), ends(change.After)
		}
		return change, err
	}}
}

// ends names authorities for a diff, each with its end.
func ends(content []byte) []byte {
	var text []byte
	list, _ := certificates(string(content))
	for _, c := range list {
		text = fmt.Appendf(text, "%s, until %s\n", c.Subject, c.NotAfter.Format(time.DateOnly))
	}
	return text
}
