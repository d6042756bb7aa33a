package runner

import "context"

// Certificate describes a certificate that a role's service presents to clients. The pki role issues it and decides its
// names and location.
type Certificate struct {
	// Purpose names the certificate, and its files: "postgres".
	Purpose string `json:"purpose"`
	// Owner is the only user who can read the private key.
	Owner string `json:"owner"`
	// Through is set if clients reach the service through endpoints on other hosts, such as load balancers. It names the
	// purpose of those endpoints (DoorWrites, for example). Clients then verify the endpoint's name or address.
	Through string `json:"through,omitempty"`
	// Client makes the certificate also valid as a client certificate, for services that accept only cluster members.
	// Anyone who has its key can change the leader.
	Client bool `json:"client,omitempty"`
	// AddressAsName also lists the host's IP address as a DNS name, for clients that check only the DNS names.
	AddressAsName bool `json:"address_as_name,omitempty"`
	// Name, if set, replaces the host's names and addresses in the certificate. Database clients verify the host's name or
	// address, so an attacker who steals this certificate cannot use it to impersonate the database.
	Name string `json:"name,omitempty"`
}

// SigningRequest asks for a certificate.
type SigningRequest struct {
	Purpose string `json:"purpose"`
	// Next requests a signature from the next CA instead of the current one.
	Next bool `json:"next,omitempty"`
	// Request is a PKCS #10 request in DER. It proves that the host has the key.
	Request []byte `json:"request"`
}

// Certificates returns the certificates that the peer's roles need.
func (p Peer) Certificates() []Certificate {
	var list []Certificate
	for _, c := range p.Claims {
		list = append(list, c.Certificates...)
	}
	return list
}

// Sign requests a certificate from the controller and returns it as PEM. Call it only while applying a change: check
// mode signs nothing.
func (t *Target) Sign(ctx context.Context, request SigningRequest) ([]byte, error) {
	return t.engine.Sign(ctx, request)
}
