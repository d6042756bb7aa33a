// Package imds restricts EC2's instance metadata service (IMDS) to root. IMDS hands out the credentials of the
// instance's IAM role, which can read the cluster's secrets. Without the restriction, a PostgreSQL superuser could get
// them by running a program as the user postgres.
//
// The rules are a separate nftables table, independent of the role firewall. Programs that read metadata as another
// user, such as EC2 Instance Connect, stop working.
package imds

import (
	"context"
	"net/netip"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/roles/internal/tools"
	"github.com/pgrun/pgrun/runner"
)

// Name is the role's name in inventories.
const Name = "imds"

// Role is the section imds.
type Role struct {
	// Whether only root reaches the metadata service; false removes the rules. Without this
	// key pgrun leaves a host as it is.
	RootOnly *bool `yaml:"root_only"`
	// The name (in the instance's account) or ARN of an IAM role. Users other than root get this role's credentials
	// instead of the instance's; by default they get no credentials. pgBackRest needs such a role for s3.key_type: auto.
	// The instance's role must be allowed sts:AssumeRole on it.
	UserRole string `yaml:"user_role"`
	// A metadata service at another address, as in AWS_EC2_METADATA_SERVICE_ENDPOINT:
	// http://10.0.0.2:1338. It is guarded in addition to EC2's own addresses.
	Endpoint string `yaml:"endpoint"`
}

// New returns the role with its defaults.
func New() runner.Role { return &Role{} }

// BaseRole makes the built-in playbooks run the role on any host that configures it.
func (*Role) BaseRole() {}

// Wanted reports whether any imds option is set.
func (r *Role) Wanted(*runner.View) bool {
	return r.RootOnly != nil || r.UserRole != "" || r.Endpoint != ""
}

func (r *Role) isEnabled() bool { return r.RootOnly != nil && *r.RootOnly }

type published struct {
	Rejects bool `json:"rejects,omitempty"`
}

// Publish tells the other hosts whether this host denies metadata service credentials to its non-root users.
func (r *Role) Publish(*runner.View) any {
	return published{Rejects: r.isEnabled() && r.UserRole == ""}
}

// RejectsUsers reports whether a host denies its non-root users all credentials from the metadata service.
func RejectsUsers(host runner.Peer) bool {
	data, _ := runner.Published[published](host, Name)
	return data.Rejects
}

var roleForm = regexp.MustCompile(`^(arn:[a-z-]+:iam::\d{12}:role/([\w+=,.@-]+/)*)?[\w+=,.@-]{1,64}$`)

// Validate reports invalid settings.
func (r *Role) Validate(v *runner.View) {
	if r.RootOnly == nil && r.Wanted(v) {
		v.Problem("root_only", "is missing, so the other imds options have no effect: set `root_only: true`")
	}
	if r.UserRole != "" && !roleForm.MatchString(r.UserRole) {
		v.Problem("user_role", "%q is neither the name nor the ARN of an IAM role: use a name such as orders-backups, "+
			"or an ARN such as arn:aws:iam::123456789012:role/orders-backups", r.UserRole)
	}
	if r.Endpoint != "" && !r.parseEndpoint().IsValid() {
		v.Problem("endpoint", "%q is not an http:// URL with an IPv4 address: use the form http://10.0.0.2:1338", r.Endpoint)
	}
}

// parseEndpoint returns the address in imds.endpoint. The result is invalid if there is none.
func (r *Role) parseEndpoint() netip.AddrPort {
	text, plain := strings.CutPrefix(strings.TrimSuffix(r.Endpoint, "/"), "http://")
	if !strings.Contains(text, ":") {
		text += ":80"
	}
	at, _ := netip.ParseAddrPort(text) // an unparsable address fails the IPv4 check below
	if !plain || !at.Addr().Is4() || at.Port() == 0 {
		return netip.AddrPort{}
	}
	return at
}

// Apply installs or removes the nftables rules and the proxy that restrict access to the EC2 metadata service.
func (r *Role) Apply(ctx context.Context, t *runner.Target) error {
	// The order of the steps matters: the proxy must be available for as long as any rule redirects to it.
	switch {
	case r.RootOnly == nil:
		return nil
	case !r.isEnabled():
		return t.Ensure(ctx, append(removeRuleSteps(), removeProxySteps()...)...)
	}
	if err := t.Ensure(ctx, tools.Nftables()); err != nil {
		return err
	}
	if r.UserRole == "" {
		return t.Ensure(ctx, append(r.ruleSteps(), removeProxySteps()...)...)
	}
	return t.Ensure(ctx, append(r.proxySteps(), r.ruleSteps()...)...)
}
