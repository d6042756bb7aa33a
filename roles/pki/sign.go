package pki

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/runner"
)

const (
	// lifetime of a certificate. site.yml renews it in the last third, so a cluster on
	// which it runs every four months always has a good one.
	lifetime = 365 * 24 * time.Hour
	// between is that of certificates with which members know each other. When these end,
	// nobody leads any more: a cluster that nobody looked after for years must not stop.
	between = 5 * lifetime
	// early is how far the clock of a host or client may be behind.
	early = time.Hour
)

// Sign signs a host's key for a purpose that its roles claim, with the names that the
// inventory gives it. Whatever else the request asks for is refused.
func (r *Role) Sign(ctx context.Context, v *runner.View, request runner.SigningRequest) ([]byte, error) {
	at := slices.IndexFunc(v.Host.Certificates(), func(c runner.Certificate) bool { return c.Purpose == request.Purpose })
	if at < 0 {
		return nil, fmt.Errorf("no role of %s needs a certificate %.40q", v.Host.Name, request.Purpose)
	}
	by := r.current()
	if request.Next {
		by = r.following()
	}
	authorities, err := certificates(string(by.certificate))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", by.name, err)
	}
	w := r.wanted(v, v.Host.Certificates()[at], signer{authority: authorities[0], next: request.Next})
	key, err := requested(request.Request, w.names)
	if err != nil {
		return nil, fmt.Errorf("the request of %s is not signed: %w", v.Host.Name, err)
	}
	if by.command.IsSet() {
		return by.ask(ctx, w, request.Request, key)
	}
	return by.sign(w, key)
}

// sign signs with the authority's key.
func (a authority) sign(w wanted, key *ecdsa.PublicKey) ([]byte, error) {
	signs, err := a.signer(w.authority)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", a.keyName, err)
	}
	now, good := time.Now(), lifetime
	if w.Client {
		good = between
	}
	template := &x509.Certificate{
		Subject:  pkix.Name{CommonName: CommonName(w.subject())},
		DNSNames: w.names.hosts, IPAddresses: w.names.ips(),
		NotBefore: now.Add(-early), NotAfter: now.Add(good),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: usage(w.Certificate),
		BasicConstraintsValid: true,
	}
	if end := w.authority.NotAfter; template.NotAfter.After(end) {
		template.NotAfter = end
	}
	der, err := x509.CreateCertificate(rand.Reader, template, w.authority, key, signs)
	if err != nil {
		return nil, err
	}
	signed, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, err
	}
	return w.chain(signed), nil
}

// chain writes certificates in PEM. A lone one gets the authority's own behind it if that is
// below another: clients may know only the one above.
func (s signer) chain(list ...*x509.Certificate) []byte {
	if len(list) == 1 && !root(s.authority) {
		list = append(list, s.authority)
	}
	var text []byte
	for _, c := range list {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	return text
}

// CommonName returns the name of a host as its certificates have it first, cut to the length
// that they allow. Clients look at the other names.
func CommonName(name string) string { return name[:min(len(name), 64)] }

// requested returns the key of a request. The host has proved that it has the private
// one, and asks for no name but its own.
func requested(der []byte, own names) (*ecdsa.PublicKey, error) {
	request, err := x509.ParseCertificateRequest(der)
	if err != nil {
		return nil, errors.New("it is no request for a certificate")
	}
	key, ok := request.PublicKey.(*ecdsa.PublicKey)
	if !ok || key.Curve != elliptic.P256() {
		return nil, errors.New("its key is not of the kind that pgrun makes (ECDSA P-256)")
	}
	if request.CheckSignature() != nil {
		return nil, errors.New("its signature is wrong")
	}
	if len(request.EmailAddresses)+len(request.URIs) > 0 {
		return nil, errors.New("it asks for names of another kind than a host's")
	}
	asked := written(&x509.Certificate{DNSNames: request.DNSNames, IPAddresses: request.IPAddresses})
	if name := request.Subject.CommonName; name != "" {
		asked.hosts = append(asked.hosts, name)
	}
	for _, name := range asked.hosts {
		if !slices.Contains(own.hosts, name) {
			return nil, fmt.Errorf("it asks for the name %.60q, which the inventory does not give it", name)
		}
	}
	for _, a := range asked.addresses {
		if !slices.Contains(own.addresses, a) {
			return nil, fmt.Errorf("it asks for the address %s, which the inventory does not give it", a)
		}
	}
	return key, nil
}

// request asks for this certificate. It has the names and the use, for an authority that
// takes them from there.
func (w wanted) request(key crypto.Signer) ([]byte, error) {
	template := &x509.CertificateRequest{DNSNames: w.names.hosts, IPAddresses: w.names.ips()}
	if name := strings.ToLower(w.subject()); name == CommonName(name) && slices.Contains(w.names.hosts, name) {
		template.Subject = pkix.Name{CommonName: name} // some authorities insist on one
	}
	uses := []asn1.ObjectIdentifier{{1, 3, 6, 1, 5, 5, 7, 3, 1}} // serverAuth
	if w.Client {
		uses = append(uses, asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 3, 2}) // clientAuth
	}
	value, err := asn1.Marshal(uses)
	if err != nil {
		return nil, err
	}
	template.ExtraExtensions = []pkix.Extension{{Id: asn1.ObjectIdentifier{2, 5, 29, 37}, Value: value}} // extKeyUsage
	return x509.CreateCertificateRequest(rand.Reader, template, key)
}

// ask has a program sign a request, and looks at what it prints.
func (a authority) ask(ctx context.Context, w wanted, request []byte, key *ecdsa.PublicKey) ([]byte, error) {
	if err := w.exactly(request); err != nil {
		return nil, err
	}
	text, err := a.command.Output(ctx, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: request}))
	if err != nil {
		return nil, fmt.Errorf("pki.%s: %w", a.commandName, err)
	}
	if !strings.Contains(text, "-----BEGIN CERTIFICATE-----") {
		return nil, fmt.Errorf("pki.%s: the program printed no certificate in PEM, which begins with -----BEGIN "+
			"CERTIFICATE-----", a.commandName)
	}
	list, err := certificates(text)
	if err != nil {
		return nil, fmt.Errorf("pki.%s: what the program printed %w", a.commandName, err)
	}
	if why := w.outdated([]byte(text), key, time.Now()); why != "" {
		err := fmt.Errorf("pki.%s: the first certificate that the program printed would not do: %s. "+
			"It must be for the key and the names in the request (%s), for %s, and signed by the first certificate in %s (%s)",
			a.commandName, why, w.names, w.use(), a.name, w.authority.Subject)
		if why == otherUse {
			err = fmt.Errorf("%w. Set the authority up to take the use (extended key usage) from the request, "+
				"as Vault does with pki/sign-verbatim", err)
		}
		return nil, err
	}
	return w.chain(list...), nil
}

// exactly refuses a request that is not the one of an honest host: the program may copy
// whatever is in it, such as that the certificate is to be an authority's.
func (w wanted) exactly(request []byte) error {
	other, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	der, err := w.request(other)
	if err != nil {
		return err
	}
	honest, err := x509.ParseCertificateRequest(der)
	if err != nil {
		return err
	}
	asked, err := x509.ParseCertificateRequest(request)
	if err != nil {
		return err
	}
	same := bytes.Replace(honest.RawTBSCertificateRequest, honest.RawSubjectPublicKeyInfo,
		asked.RawSubjectPublicKeyInfo, 1)
	if !bytes.Equal(asked.RawTBSCertificateRequest, same) {
		return fmt.Errorf("the request of %s is not signed: it asks for something else than the names and the use that "+
			"the inventory gives it", w.host)
	}
	return nil
}

// usage lets only those certificates open a service that are made for it: the same
// authority signs what PostgreSQL and its poolers show to everybody.
func usage(c runner.Certificate) []x509.ExtKeyUsage {
	if c.Client {
		return []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	}
	return []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
}

const otherUse = "it is for another use"

// guards reports whether a service of the cluster lets in by certificate: etcd with members, and
// pgBackRest, which goes by the name of the host. All certificates of a host have that name.
func guards(v *runner.View) bool {
	return slices.ContainsFunc(v.Peers(), func(p runner.Peer) bool {
		return slices.ContainsFunc(p.Certificates(), func(c runner.Certificate) bool { return c.Client })
	})
}

// fits reports whether a certificate is for the use of its service. An authority elsewhere may
// let all of them be clients' too, which matters only where that opens a service.
func (w wanted) fits(c *x509.Certificate) bool {
	if c.IsCA || c.KeyUsage != 0 && c.KeyUsage&x509.KeyUsageDigitalSignature == 0 {
		return false
	}
	if w.guards && !w.Client {
		return slices.Equal(c.ExtKeyUsage, usage(w.Certificate))
	}
	return !slices.ContainsFunc(usage(w.Certificate),
		func(u x509.ExtKeyUsage) bool { return !slices.Contains(c.ExtKeyUsage, u) })
}

// use is what the certificate is for, in words.
func (w wanted) use() string {
	switch {
	case w.Client:
		return "servers and clients"
	case w.guards:
		return "servers alone"
	}
	return "servers"
}

// narrow replaces the certificates on this host that are for another use than their services. They
// are from a time when nothing let in by certificate. In check mode, the roles of the services show
// them.
func (r *Role) narrow(ctx context.Context, t *runner.Target) error {
	if t.Check {
		return nil
	}
	var found []runner.Certificate
	var purposes []string
	for _, c := range t.Host.Certificates() {
		text, err := t.ReadFile(ctx, FolderOf(t.View).Certificate(c.Purpose), 0)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if present := first(string(text)); c.Purpose != own && present != nil &&
			!r.wanted(t.View, c, signer{}).fits(present) {
			found, purposes = append(found, c), append(purposes, c.Purpose)
		}
	}
	if err := r.ensure(ctx, t, Name, found); err != nil || len(found) == 0 {
		return err
	}
	// They were shown to everybody, and the keys are the same.
	t.Warn("the former certificates for %s were valid for clients too. Until they end, whoever gets hold of their "+
		"keys can use them to get into pgBackRest. To prevent that, replace the authority (rotate-ca.yml)",
		strings.Join(purposes, ", "))
	return nil
}
