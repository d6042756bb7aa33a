// Package imds lets only root reach EC2's instance metadata service (IMDS), which hands out the
// credentials of the instance's role. That role reads the cluster's secrets, and a superuser
// of PostgreSQL can run programs as the user postgres.
//
// The rules are a table of their own in nftables, with or without the role firewall. Programs
// that read metadata as another user stop working, such as EC2 Instance Connect.
package imds

import (
	"context"
	"net/netip"
	"strings"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/runner"
)

// Name is the role's name in inventories.
const Name = "imds"

// Role is the section imds.
type Role struct {
	// Whether only root reaches the metadata service; false removes the rules. Without this
	// key pgrun leaves a host as it is.
	RootOnly *bool `yaml:"root_only"`
	// An IAM role whose credentials all other users get in place of the instance's: its name in
	// the instance's account, or its ARN. pgBackRest needs one for s3.key_type: auto. The
	// instance's role must be allowed sts:AssumeRole on it. By default they get none.
	UserRole string `yaml:"user_role"`
	// A metadata service at another address, as in AWS_EC2_METADATA_SERVICE_ENDPOINT:
	// http://10.0.0.2:1338. It is guarded in addition to EC2's own addresses.
	Endpoint string `yaml:"endpoint"`
}

// New returns the role with its defaults.
func New() runner.Role { return &Role{} }

// BaseRole has built-in playbooks run the role on any host that wants it.
func (*Role) BaseRole() {}

// Wanted reports whether the inventory says what the host is to have.
func (r *Role) Wanted(*runner.View) bool {
	return r.RootOnly != nil || r.UserRole != "" || r.Endpoint != ""
}

func (r *Role) on() bool { return r.RootOnly != nil && *r.RootOnly }

type published struct {
	Rejects bool `json:"rejects,omitempty"`
}

// Publish tells what RejectsUsers returns.
func (r *Role) Publish(*runner.View) any { return published{Rejects: r.on() && r.UserRole == ""} }

// RejectsUsers reports whether users of a host other than root get no credentials at all.
func RejectsUsers(host runner.Peer) bool {
	said, _ := runner.Published[published](host, Name)
	return said.Rejects
}

var roleForm = regexp.MustCompile(`^(arn:[a-z-]+:iam::\d{12}:role/([\w+=,.@-]+/)*)?[\w+=,.@-]{1,64}$`)

// Validate reports what is wrong with the section.
func (r *Role) Validate(v *runner.View) {
	if r.RootOnly == nil && r.Wanted(v) {
		v.Problem("root_only", "is missing, and without it the section has no effect: write root_only: true")
	}
	if r.UserRole != "" && !roleForm.MatchString(r.UserRole) {
		v.Problem("user_role", "%q is neither the name nor the ARN of an IAM role: write orders-backups, "+
			"or arn:aws:iam::123456789012:role/orders-backups", r.UserRole)
	}
	if r.Endpoint != "" && !r.endpoint().IsValid() {
		v.Problem("endpoint", "%q is not http:// and an IPv4 address: write it as http://10.0.0.2:1338", r.Endpoint)
	}
}

// endpoint returns the other metadata service. It is not valid if there is none.
func (r *Role) endpoint() netip.AddrPort {
	text, plain := strings.CutPrefix(strings.TrimSuffix(r.Endpoint, "/"), "http://")
	if !strings.Contains(text, ":") {
		text += ":80"
	}
	at, _ := netip.ParseAddrPort(text) // what is no address is not IPv4
	if !plain || !at.Addr().Is4() || at.Port() == 0 {
		return netip.AddrPort{}
	}
	return at
}

// Apply starts the proxy before the rules lead to it, and removes it after they have stopped to.
func (r *Role) Apply(ctx context.Context, t *runner.Target) error {
	switch {
	case r.RootOnly == nil:
		return nil
	case !r.on():
		return t.Ensure(ctx, append(noRules(), noProxy()...)...)
	}
	// The package's own service would load rules of somebody else.
	if err := t.Ensure(ctx, apt.Packages{Names: []string{"nftables"}, Services: []string{"nftables"}}); err != nil {
		return err
	}
	if r.UserRole == "" {
		return t.Ensure(ctx, append(r.rules(), noProxy()...)...)
	}
	return t.Ensure(ctx, append(r.proxy(), r.rules()...)...)
}
