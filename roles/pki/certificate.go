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

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// validity is the wanted lifetime of a certificate.
type validity struct {
	lifetime time.Duration
	// isExternal is set if a signing program decides the lifetime. A new certificate would then be no better.
	isExternal bool
}

// certSpec describes the desired certificate.
type certSpec struct {
	runner.Certificate
	signer
	validity
	host       string
	dir        Folder
	names      altNames
	clientAuth bool // a service of the cluster authenticates clients by certificate
	renewLate  bool // renew only when close to expiry; another role does the regular renewal
}

func (r *Role) specFor(v *runner.View, c runner.Certificate, by signer) certSpec {
	return certSpec{Certificate: c, signer: by, host: v.Host.Name, dir: FolderOf(v), names: r.namesOf(v, c),
		clientAuth: usesClientAuth(v), validity: r.validityFor(v, by)}
}

// subjectName returns the certificate's common name, which some clients match against the host.
func (w certSpec) subjectName() string { return cmp.Or(w.Name, w.host) }

func (w certSpec) keyAttributes() modules.Attributes {
	return modules.Attributes{Owner: w.Owner, Group: "root", Mode: 0o600}
}

// keyStep returns the step that creates the private key. Renewals reuse the key, so the key file always matches the
// certificate file, even if a renewal is interrupted.
func (w certSpec) keyStep() modules.Module {
	file := modules.File{Path: w.dir.Key(w.Purpose), Attributes: w.keyAttributes()}
	return modules.Func{Name: file.String(), Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		text, key, err := w.readKey(ctx, r)
		if err != nil {
			return nil, err
		}
		if key == nil {
			if _, text, err = newKey(); err != nil {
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

// readKey reads the private key. key is nil if there is no usable one.
func (w certSpec) readKey(ctx context.Context, r modules.Reader) (text string, key *ecdsa.PrivateKey, err error) {
	content, err := r.ReadFile(ctx, w.dir.Key(w.Purpose), 0)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil, nil
	}
	if err != nil {
		return "", nil, err
	}
	signer, _ := parsePrivateKey(string(content)) // an unparsable key is replaced
	if key, _ = signer.(*ecdsa.PrivateKey); key != nil && key.Curve != elliptic.P256() {
		key = nil
	}
	return string(content), key, nil
}

// certStep requests a new certificate if the current one is missing or outdated.
func (w certSpec) certStep(t *runner.Target) modules.Module {
	file := modules.File{Path: w.dir.Certificate(w.Purpose), Attributes: modules.Root(0o644)}
	return modules.Func{Name: file.String(), Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		_, key, err := w.readKey(ctx, r)
		if err != nil || key == nil {
			return nil, errors.Join(err, errors.New(w.dir.Key(w.Purpose)+" no longer exists"))
		}
		content, err := r.ReadFile(ctx, file.Path, 0)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		why := w.renewalReason(content, &key.PublicKey, time.Now())
		if _, holds := w.canDeferRenewal(content, &key.PublicKey, time.Now()); why == "" || w.renewLate && holds {
			file.Content = string(content)
			return file.Check(ctx, r)
		}
		label := modules.VerbCreate.Of("certificate " + file.Path)
		if len(content) > 0 {
			label = modules.Verb("renew").Of(label.Object).Because(why)
		}
		return &modules.Change{
			Label:   label,
			Summary: why, Before: describeNames(content), After: []byte("for " + w.names.String() + "\n"), Deadline: time.Minute,
			Foresees: modules.Foreseen{Files: map[string]modules.Content{file.Path: {Path: file.Path, Attributes: file.Attributes}}},
			Apply: func(ctx context.Context, h modules.Host) error {
				signed, err := w.requestCertificate(ctx, t, key)
				if err != nil {
					return w.handleSignError(ctx, t, content, key, err)
				}
				w.warnShortLifetime(t, signed)
				return h.WriteFile(ctx, modules.Content{Path: file.Path, Data: signed, Attributes: file.Attributes})
			},
		}, nil
	}}
}

// requestCertificate asks the controller for a certificate for the key. The controller checks the request against the
// inventory.
func (w certSpec) requestCertificate(ctx context.Context, t *runner.Target, key *ecdsa.PrivateKey) ([]byte, error) {
	request, err := w.buildRequest(key)
	if err != nil {
		return nil, err
	}
	signed, err := t.Sign(ctx, runner.SigningRequest{Purpose: w.Purpose, Next: w.next, Request: request})
	if err != nil {
		return nil, err
	}
	if why := w.renewalReason(signed, &key.PublicKey, time.Now()); why != "" {
		return nil, modules.Hint(fmt.Errorf("the new certificate is unusable: %s", why),
			"compare the clocks of this host and of the machine that runs pgrun")
	}
	return signed, nil
}

// whyInvalid returns what is wrong with a certificate, ignoring its expiry, or "" if nothing is.
func (w certSpec) whyInvalid(content []byte, key *ecdsa.PublicKey, now time.Time) string {
	if len(content) == 0 {
		return "absent"
	}
	list, err := parseCertificates(string(content))
	if err != nil {
		return "it cannot be read"
	}
	c := list[0]
	switch {
	case !key.Equal(c.PublicKey):
		return "it is for another key"
	case !w.hasSigned(c):
		return "another CA signed it"
	// extra names are allowed: clients may still use one that was removed from the inventory
	case !namesIn(c).containsAll(w.names):
		return "names are missing"
	case !w.hasRightUsage(c):
		return wrongUsage
	case now.Before(c.NotBefore):
		return "it is not valid yet"
	}
	return ""
}

// describeNames lists a certificate's names for a diff.
func describeNames(content []byte) []byte {
	list, err := parseCertificates(string(content))
	if err != nil {
		return nil
	}
	return []byte("for " + namesIn(list[0]).String() + "\n")
}

// Ensure creates or renews the certificates that a pgrun role needs on this host. Call it before the service starts.
// The OS users that own the keys must exist.
func Ensure(ctx context.Context, t *runner.Target, role string) error {
	r := runner.Section[*Role](t.View)
	var list []runner.Certificate
	for _, claims := range t.Host.Claims {
		// Include pgrun's own client certificate, since a run may skip the pki role.
		if claims.Role == role || claims.Role == Name {
			list = append(list, claims.Certificates...)
		}
	}
	return r.ensureCertificates(ctx, t, role, list)
}

// ensureCertificates creates or renews the listed certificates on behalf of a role.
func (r *Role) ensureCertificates(ctx context.Context, t *runner.Target, role string, list []runner.Certificate) error {
	if len(list) == 0 {
		return nil
	}
	if err := r.checkCAChange(ctx, t); err != nil {
		return err
	}
	now, err := r.detectStage(ctx, t.View, t)
	if err != nil {
		return err
	}
	if err := r.markLateRenewal(ctx, t, now); err != nil {
		return err
	}
	steps := []modules.Module{
		modules.Directory{Path: string(FolderOf(t.View)), Attributes: modules.Root(0o755)},
		caFileStep(t.View, now.trusted),
	}
	for _, c := range list {
		w := r.specFor(t.View, c, now.signer)
		// The pki role renews pgrun's own certificate. If the CA rejected that request, other roles must not repeat it: the
		// controller accepts only as many requests as the host has certificates.
		w.renewLate = c.Purpose == pgrunPurpose && role != Name
		steps = append(steps, w.keyAndCertSteps(t)...)
	}
	return t.Ensure(ctx, steps...)
}

// keyAndCertSteps returns the steps that create the key and the certificate.
func (w certSpec) keyAndCertSteps(t *runner.Target) []modules.Module {
	if w.next {
		return []modules.Module{w.keyStep(), w.rekeyStep(t)}
	}
	return []modules.Module{w.keyStep(), w.certStep(t)}
}

// reserveDivisor determines when a failed renewal fails the run instead of only warning: in the last quarter of the
// certificate's lifetime, but at most in the last three months. An operator who runs site.yml every three months thus
// notices the problem before the clients do, even without reading warnings.
const reserveDivisor = 4

// renewalReason returns why a certificate must be renewed, or "" if it need not be.
func (w certSpec) renewalReason(content []byte, key *ecdsa.PublicKey, now time.Time) string {
	if why := w.whyInvalid(content, key, now); why != "" {
		return why
	}
	return w.whyOutdated(firstCertificate(string(content)), now)
}

// canDeferRenewal returns a certificate's expiry, and whether it stays valid long enough to postpone its renewal.
func (w certSpec) canDeferRenewal(content []byte, key *ecdsa.PublicKey, now time.Time) (end time.Time, holds bool) {
	if w.whyInvalid(content, key, now) != "" {
		return end, false
	}
	c := firstCertificate(string(content))
	return c.NotAfter, c.NotAfter.Sub(now) >= min(year, lifetimeOf(c))/reserveDivisor
}

// handleSignError lets the run continue with a warning if the current certificate is valid for long enough. Otherwise,
// or if the run was interrupted, it returns the signing error.
func (w certSpec) handleSignError(ctx context.Context, t *runner.Target, present []byte, key *ecdsa.PrivateKey,
	signErr error,
) error {
	end, holds := w.canDeferRenewal(present, &key.PublicKey, time.Now())
	if interrupted := (*advice.Problem)(nil); !holds || ctx.Err() != nil || errors.As(signErr, &interrupted) {
		return signErr
	}
	until := end.UTC().Format(time.DateTime) + " UTC"
	t.Warn("the certificate for %s could not be renewed, and the current one expires on %s: %v. Fix the error, and run "+
		"site.yml again before that date", w.Purpose, until, signErr)
	return &modules.LeftError{Why: "not renewed: the current one is valid until " + until}
}

// altNames are the subject alternative names: host names and addresses, sorted and without duplicates.
type altNames struct {
	hosts     []string
	addresses []netip.Addr
}

// dnsName matches the host names that a certificate may contain.
var dnsName = regexp.MustCompile(
	`^[A-Za-z0-9_]([A-Za-z0-9_-]*[A-Za-z0-9_])?(\.[A-Za-z0-9_]([A-Za-z0-9_-]*[A-Za-z0-9_])?)*$`)

// namesOf returns the subject alternative names for a certificate.
func (r *Role) namesOf(v *runner.View, c runner.Certificate) altNames {
	if c.Name != "" {
		return altNames{hosts: []string{c.Name}}
	}
	var n altNames
	n.addHost(v.Host.Name, v.Host.Address)
	if c.Client { // local programs also connect to such a service
		n.addHost("", netip.AddrFrom4([4]byte{127, 0, 0, 1}))
	}
	if a := v.Host.Address.Unmap(); c.AddressAsName && a.Is4() {
		n.hosts = append(n.hosts, a.String())
	}
	if c.Through == "" {
		return n.sorted()
	}
	// Clients also reach this service through other hosts, so add those hosts and the names in the pki.names option.
	for _, name := range r.Names {
		a, _ := netip.ParseAddr(name)
		n.addHost(name, a)
	}
	for _, p := range v.Peers() {
		for _, endpoint := range p.Doors(c.Through) {
			n.addHost(p.Name, p.Address, endpoint.Address)
		}
	}
	return n.sorted()
}

// addHost adds a host name and addresses. It skips a name that is an IP address or not a valid DNS name.
func (n *altNames) addHost(host string, addresses ...netip.Addr) {
	if _, err := netip.ParseAddr(host); err != nil && dnsName.MatchString(host) {
		n.hosts = append(n.hosts, strings.ToLower(host))
	}
	for _, a := range addresses {
		if a.IsValid() {
			n.addresses = append(n.addresses, a.Unmap().WithZone(""))
		}
	}
}

func (n altNames) sorted() altNames {
	slices.Sort(n.hosts)
	slices.SortFunc(n.addresses, netip.Addr.Compare)
	return altNames{slices.Compact(n.hosts), slices.Compact(n.addresses)}
}

// netIPs returns the addresses in the form that x509 uses.
func (n altNames) netIPs() []net.IP {
	list := make([]net.IP, len(n.addresses))
	for i, a := range n.addresses {
		list[i] = a.AsSlice()
	}
	return list
}

// namesIn returns the names in a certificate.
func namesIn(c *x509.Certificate) altNames {
	var n altNames
	for _, ip := range c.IPAddresses {
		a, _ := netip.AddrFromSlice(ip)
		n.addresses = append(n.addresses, a.Unmap())
	}
	n.hosts = slices.Clone(c.DNSNames)
	return n.sorted()
}

// containsAll reports whether n includes all names in others.
func (n altNames) containsAll(others altNames) bool {
	return !slices.ContainsFunc(others.hosts, func(host string) bool { return !slices.Contains(n.hosts, host) }) &&
		!slices.ContainsFunc(others.addresses, func(a netip.Addr) bool { return !slices.Contains(n.addresses, a) })
}

func (n altNames) String() string {
	list := slices.Clone(n.hosts)
	for _, a := range n.addresses {
		if !slices.Contains(list, a.String()) {
			list = append(list, a.String())
		}
	}
	return strings.Join(list, ", ")
}
