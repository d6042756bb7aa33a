package cloud

import (
	"context"
	"fmt"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/integration/cloud/front"
)

// Without these variables, an SDK contacts the real AWS endpoints.
const (
	apiVariable      = "AWS_ENDPOINT_URL"
	metadataVariable = "AWS_EC2_METADATA_SERVICE_ENDPOINT"
)

// blockMetadataRoute blocks the link-local range on a host. A program may have the metadata address built in, and the
// local machine may have a real metadata service.
const blockMetadataRoute = "ip route add prohibit 169.254.0.0/16\n"

// Metadata is the URL of the lab's instance metadata service.
func (c *Cloud) Metadata() string { return "http://" + c.subnetAddress(9).String() }

func (c *Cloud) endpointVars() []string {
	return []string{apiVariable + "=" + c.apiURL(), metadataVariable + "=" + c.Metadata()}
}

// Operator returns the environment variables of an operator with full access to the lab's account.
func (c *Cloud) Operator() []string {
	return append(c.endpointVars(), "AWS_ACCESS_KEY_ID="+front.OperatorKey, "AWS_SECRET_ACCESS_KEY="+front.SecretKey,
		"AWS_REGION="+c.Regions[0])
}

// Home returns the operator's home directory.
func (c *Cloud) Home() string { return filepath.Join(c.Lab.Dir, "home") }

// Environment returns the complete environment for a local process of the operator. It inherits only PATH. HOME is in
// the lab's directory, so the user's ~/.aws is never read.
func (c *Cloud) Environment() ([]string, error) {
	if err := os.MkdirAll(c.Home(), 0o700); err != nil {
		return nil, err
	}
	env := append(c.Operator(), "PATH="+os.Getenv("PATH"), "HOME="+c.Home(), "NO_COLOR=1")
	return env, checkEndpoints(env, c.Lab.Subnet)
}

// OnAWS runs a command as the operator on the host aws.
func (c *Cloud) OnAWS(ctx context.Context, argv ...string) (string, error) {
	if err := checkEndpoints(c.Operator(), c.Lab.Subnet); err != nil {
		return "", err
	}
	return c.AWS.Exec(ctx, slices.Concat([]string{"env"}, c.Operator(), argv)...)
}

// checkEndpoints fails unless both endpoints are set to addresses in the lab.
func checkEndpoints(env []string, subnet netip.Prefix) error {
	values := map[string]string{}
	for _, variable := range env {
		name, value, _ := strings.Cut(variable, "=")
		values[name] = value
	}
	for _, name := range []string{apiVariable, metadataVariable} {
		endpoint, err := url.Parse(values[name])
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if address, _ := netip.ParseAddr(endpoint.Hostname()); !subnet.Contains(address) {
			return fmt.Errorf("%s is %q, not an address of the lab: a real cloud could be contacted", name, values[name])
		}
	}
	return nil
}
