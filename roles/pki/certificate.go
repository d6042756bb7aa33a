package pki

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// wanted is what a certificate should be.
type wanted struct {
	runner.Certificate
	signer
	host   string
	folder Folder
	names  names
	guards bool // a service of the cluster lets in by certificate
	late   bool // another role renews it early
}

func (r *Role) wanted(v *runner.View, c runner.Certificate, by signer) wanted {
	return wanted{Certificate: c, signer: by, host: v.Host.Name, folder: FolderOf(v), names: r.namesOf(v, c), guards: guards(v)}
}

// subject is the name that the certificate has first. Some clients look for the host there.
func (w wanted) subject() string { return cmp.Or(w.Name, w.host) }

// keyStep makes the private key. A renewed certificate keeps its key: so the two files
// fit together at every moment, and the service can start.
func (w wanted) keyStep() modules.Module {
	file := modules.File{Path: w.folder.Key(w.Purpose), Attributes: modules.Attributes{Owner: w.Owner, Group: "root", Mode: 0o600}}
	return modules.Func{Name: file.String(), Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		text, key, err := w.key(ctx, r)
		if err != nil {
			return nil, err
		}
		if key == nil {
			if text, err = newKey(); err != nil {
				return nil, err
			}
		}
		file.Content = text
		change, err := file.Check(ctx, r)
		if change != nil {
			change.Before, change.After = nil, nil // a diff would show the key
		}
		return change, err
	}}
}

// key reads the private key; nil is none that can be used.
func (w wanted) key(ctx context.Context, r modules.Reader) (text string, key *ecdsa.PrivateKey, err error) {
	content, err := r.ReadFile(ctx, w.folder.Key(w.Purpose), 0)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil, nil
	}
	if err != nil {
		return "", nil, err
	}
	signer, _ := privateKey(string(content)) // one that cannot be read is replaced
	if key, _ = signer.(*ecdsa.PrivateKey); key != nil && key.Curve != elliptic.P256() {
		key = nil
	}
	return string(content), key, nil
}

// step has the certificate signed where there is none, or not a good one.
func (w wanted) step(t *runner.Target) modules.Module {
	file := modules.File{Path: w.folder.Certificate(w.Purpose), Attributes: modules.Root(0o644)}
	return modules.Func{Name: file.String(), Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		_, key, err := w.key(ctx, r)
		if err != nil || key == nil {
			return nil, errors.Join(err, errors.New(w.folder.Key(w.Purpose)+" is not there any more"))
		}
		content, err := r.ReadFile(ctx, file.Path, 0)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		why := w.outdated(content, &key.PublicKey, time.Now())
		if _, holds := w.holds(content, &key.PublicKey, time.Now()); why == "" || w.late && holds {
			file.Content = string(content)
			return file.Check(ctx, r)
		}
		return &modules.Change{
			Summary: why, Before: describe(content), After: []byte("for " + w.names.String() + "\n"), Deadline: time.Minute,
			Foresees: modules.Foreseen{Files: map[string]modules.Content{file.Path: {Path: file.Path, Attributes: file.Attributes}}},
			Apply: func(ctx context.Context, h modules.Host) error {
				signed, err := w.sign(ctx, t, key)
				if err != nil {
					return w.keep(ctx, t, content, key, err)
				}
				w.warnOfShort(t, signed)
				return h.WriteFile(ctx, modules.Content{Path: file.Path, Data: signed, Attributes: file.Attributes})
			},
		}, nil
	}}
}

// sign has the controller sign the key. What the request says has to be what the controller
// finds in the inventory.
func (w wanted) sign(ctx context.Context, t *runner.Target, key *ecdsa.PrivateKey) ([]byte, error) {
	request, err := w.request(key)
	if err != nil {
		return nil, err
	}
	signed, err := t.Sign(ctx, runner.SigningRequest{Purpose: w.Purpose, Next: w.next, Request: request})
	if err != nil {
		return nil, err
	}
	if why := w.outdated(signed, &key.PublicKey, time.Now()); why != "" {
		return nil, modules.Hint(fmt.Errorf("the new certificate would not do: %s", why), "compare the clocks of this host and of the machine that runs pgrun")
	}
	return signed, nil
}

// wrong says what is wrong with a certificate apart from its end; "" is nothing.
func (w wanted) wrong(content []byte, key *ecdsa.PublicKey, now time.Time) string {
	if len(content) == 0 {
		return "absent"
	}
	list, err := certificates(string(content))
	if err != nil {
		return "it cannot be read"
	}
	c := list[0]
	switch {
	case !key.Equal(c.PublicKey):
		return "it is for another key"
	case !w.signed(c):
		return "another authority signed it"
	case !written(c).cover(w.names): // clients may still use a name that the inventory no longer has
		return "names are missing"
	case !w.fits(c):
		return otherUse
	case now.Before(c.NotBefore):
		return "it is not valid yet"
	}
	return ""
}

// describe writes a certificate for a diff.
func describe(content []byte) []byte {
	list, err := certificates(string(content))
	if err != nil {
		return nil
	}
	return []byte("for " + written(list[0]).String() + "\n")
}
