package pki

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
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

// Ensure makes the certificates that a role claims on this host, and renews them. The
// role calls it when the users exist that own the keys, and before its service needs
// them. With TLS between members, pgrun's own comes too: a run may leave this role out.
func Ensure(ctx context.Context, t *runner.Target, role string) error {
	r := runner.Section[*Role](t.View)
	var list []runner.Certificate
	for _, claims := range t.Host.Claims {
		if claims.Role == role || claims.Role == Name {
			list = append(list, claims.Certificates...)
		}
	}
	return r.ensure(ctx, t, role, list)
}

// ensure makes certificates of this host for a role.
func (r *Role) ensure(ctx context.Context, t *runner.Target, role string, list []runner.Certificate) error {
	if len(list) == 0 {
		return nil
	}
	if err := r.check(ctx, t); err != nil {
		return err
	}
	now, err := r.stage(ctx, t.View, t)
	if err != nil {
		return err
	}
	steps := []modules.Module{
		modules.Directory{Path: string(FolderOf(t.View)), Attributes: modules.Root(0o755)},
		known(t.View, now.trusted),
	}
	for _, c := range list {
		w := r.wanted(t.View, c, now.signs)
		// An authority that fails is asked once: the controller answers as many requests as the
		// host has certificates.
		w.late = c.Purpose == own && role != Name
		steps = append(steps, w.steps(t)...)
	}
	return t.Ensure(ctx, steps...)
}

// steps make the key and the certificate for a purpose.
func (w wanted) steps(t *runner.Target) []modules.Module {
	return []modules.Module{w.keyStep(), w.step(t)}
}

// spare is the part of a certificate's life, a year at most, in which a run fails if it cannot
// renew it: a quarter. Of a year that is three months: whoever runs site.yml that often, and
// reads no warnings, hears of it before the clients do.
const spare = 4

// outdated says why a certificate has to be made anew; "" if it is good.
func (w wanted) outdated(content []byte, key *ecdsa.PublicKey, now time.Time) string {
	if why := w.wrong(content, key, now); why != "" {
		return why
	}
	if c := first(string(content)); c.NotAfter.Sub(now) < c.NotAfter.Sub(c.NotBefore)/3 {
		return "it ends on " + c.NotAfter.Format(time.DateOnly)
	}
	return ""
}

// holds reports whether a certificate is good for so long that it need not be renewed now, and
// until when it is.
func (w wanted) holds(content []byte, key *ecdsa.PublicKey, now time.Time) (end time.Time, holds bool) {
	if w.wrong(content, key, now) != "" {
		return end, false
	}
	c := first(string(content))
	return c.NotAfter, c.NotAfter.Sub(now) >= min(lifetime, c.NotAfter.Sub(c.NotBefore))/spare
}

// keep has the run go on without a new certificate if the present one holds. Otherwise, and where
// the run itself has been interrupted, it returns the error for which nobody signed.
func (w wanted) keep(ctx context.Context, t *runner.Target, present []byte, key *ecdsa.PrivateKey,
	unsigned error,
) error {
	end, holds := w.holds(present, &key.PublicKey, time.Now())
	if interrupted := (*runner.FailureError)(nil); !holds || ctx.Err() != nil || errors.As(unsigned, &interrupted) {
		return unsigned
	}
	until := end.UTC().Format(time.DateTime) + " UTC"
	t.Warn("the certificate for %s could not be renewed, and the present one ends on %s: %v. Correct that, "+
		"and run site.yml again before then", w.Purpose, until, unsigned)
	return &modules.LeftError{Why: "not renewed: the present one is good until " + until}
}

// names are what clients verify: host names and addresses, sorted, each once.
type names struct {
	hosts     []string
	addresses []netip.Addr
}

// dnsName is what can stand in a certificate as a host's name.
var dnsName = regexp.MustCompile(
	`^[A-Za-z0-9_]([A-Za-z0-9_-]*[A-Za-z0-9_])?(\.[A-Za-z0-9_]([A-Za-z0-9_-]*[A-Za-z0-9_])?)*$`)

// namesOf returns the names of a host's certificate: its own, and for a service that
// clients reach through doors on other hosts those of the doors, and the section's. One that has
// a name of its own has no other.
func (r *Role) namesOf(v *runner.View, c runner.Certificate) names {
	if c.Name != "" {
		return names{hosts: []string{c.Name}}
	}
	var n names
	n.add(v.Host.Name, v.Host.Address)
	if c.Client { // such a service also answers programs on its own host
		n.add("", netip.AddrFrom4([4]byte{127, 0, 0, 1}))
	}
	if a := v.Host.Address.Unmap(); c.AddressAsName && a.Is4() {
		n.hosts = append(n.hosts, a.String())
	}
	if c.Through == "" {
		return n.sorted()
	}
	for _, name := range r.Names {
		a, _ := netip.ParseAddr(name)
		n.add(name, a)
	}
	for _, p := range v.Peers() {
		for _, door := range p.Doors(c.Through) {
			n.add(p.Name, p.Address, door.Address)
		}
	}
	return n.sorted()
}

// add leaves out a name that is an address too, or that no client could look up.
func (n *names) add(host string, addresses ...netip.Addr) {
	if _, err := netip.ParseAddr(host); err != nil && dnsName.MatchString(host) {
		n.hosts = append(n.hosts, strings.ToLower(host))
	}
	for _, a := range addresses {
		if a.IsValid() {
			n.addresses = append(n.addresses, a.Unmap().WithZone(""))
		}
	}
}

func (n names) sorted() names {
	slices.Sort(n.hosts)
	slices.SortFunc(n.addresses, netip.Addr.Compare)
	return names{slices.Compact(n.hosts), slices.Compact(n.addresses)}
}

// ips are the addresses as a certificate has them.
func (n names) ips() []net.IP {
	list := make([]net.IP, len(n.addresses))
	for i, a := range n.addresses {
		list[i] = a.AsSlice()
	}
	return list
}

// written are the names in a certificate.
func written(c *x509.Certificate) names {
	var n names
	for _, ip := range c.IPAddresses {
		a, _ := netip.AddrFromSlice(ip)
		n.addresses = append(n.addresses, a.Unmap())
	}
	n.hosts = slices.Clone(c.DNSNames)
	return n.sorted()
}

// cover reports whether all of the others are among the names.
func (n names) cover(others names) bool {
	return !slices.ContainsFunc(others.hosts, func(host string) bool { return !slices.Contains(n.hosts, host) }) &&
		!slices.ContainsFunc(others.addresses, func(a netip.Addr) bool { return !slices.Contains(n.addresses, a) })
}

func (n names) String() string {
	list := slices.Clone(n.hosts)
	for _, a := range n.addresses {
		if !slices.Contains(list, a.String()) {
			list = append(list, a.String())
		}
	}
	return strings.Join(list, ", ")
}
