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

// Without these variables an SDK turns to the real addresses.
const (
	apiVariable      = "AWS_ENDPOINT_URL"
	metadataVariable = "AWS_EC2_METADATA_SERVICE_ENDPOINT"
)

// noMetadata keeps in a host what a program with a built-in address might send. This machine may have a real service.
const noMetadata = "ip route add prohibit 169.254.0.0/16\n"

// Metadata is the URL of the lab's instance metadata service.
func (c *Cloud) Metadata() string { return "http://" + c.address(9).String() }

func (c *Cloud) endpoints() []string {
	return []string{apiVariable + "=" + c.endpoint(), metadataVariable + "=" + c.Metadata()}
}

// Operator returns the variables of somebody who has all rights in the lab's account.
func (c *Cloud) Operator() []string {
	return append(c.endpoints(), "AWS_ACCESS_KEY_ID="+front.OperatorKey, "AWS_SECRET_ACCESS_KEY="+front.SecretKey,
		"AWS_REGION="+c.Regions[0])
}

// Home is that operator's home folder.
func (c *Cloud) Home() string { return filepath.Join(c.Lab.Dir, "home") }

// Environment returns the whole environment for a process of that operator on this machine. Of the user's it has only
// PATH, and its home is in the lab's folder, so ~/.aws is not the user's.
func (c *Cloud) Environment() ([]string, error) {
	if err := os.MkdirAll(c.Home(), 0o700); err != nil {
		return nil, err
	}
	env := append(c.Operator(), "PATH="+os.Getenv("PATH"), "HOME="+c.Home(), "NO_COLOR=1")
	return env, confined(env, c.Lab.Subnet)
}

// OnAWS runs a command as that operator in the host aws.
func (c *Cloud) OnAWS(ctx context.Context, argv ...string) (string, error) {
	if err := confined(c.Operator(), c.Lab.Subnet); err != nil {
		return "", err
	}
	return c.AWS.Exec(ctx, slices.Concat([]string{"env"}, c.Operator(), argv)...)
}

// confined fails unless both endpoints are set, and are addresses of the lab.
func confined(env []string, subnet netip.Prefix) error {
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
