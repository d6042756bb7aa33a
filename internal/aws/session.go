// Package aws calls the few AWS services that pgrun needs. The SDK finds credentials and signs requests. The requests
// themselves are built here, because the SDK's EC2 client alone would double the size of the binary.
package aws

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	sdk "github.com/aws/aws-sdk-go-v2/aws"
	transport "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go/logging"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

// Options select the identity of a session. The zero value uses the same sources as the AWS CLI: the environment,
// ~/.aws, or the instance role.
type Options struct {
	Profile string
	RoleARN string // a role to assume, using the profile's or the default credentials
	Region  string // for STS, if the configuration has no region

	Fallbacks []string // further regions for STS
	Outages   *Outages // shared by the sessions of a command; it may be nil
}

// Session holds credentials for all regions. It is safe for concurrent use.
type Session struct {
	config sdk.Config // Region is empty unless the user has configured one

	outages  *Outages
	patience time.Duration // see WithPatience
}

// Open reads the configuration. It makes no network requests.
func Open(ctx context.Context, o Options) (*Session, error) {
	o.Outages = cmp.Or(o.Outages, &Outages{})
	// The SDK needs a region to assume a profile's role.
	c, err := config.LoadDefaultConfig(ctx, config.WithSharedConfigProfile(o.Profile), config.WithLogger(logging.Nop{}),
		config.WithDefaultRegion(cmp.Or(o.Region, "us-east-1")), config.WithAssumeRoleCredentialOptions(o.assumeInAnyRegion),
		config.WithWebIdentityRoleCredentialOptions(o.assumeWebIdentityInAnyRegion))
	if errors.Is(err, config.AssumeRoleTokenProviderNotSetError{}) {
		return nil, fmt.Errorf("the AWS profile has mfa_serial, and pgrun cannot ask for the code: run "+
			"`eval \"$(aws configure export-credentials --format env --profile %s)\"`, and name no profile in the inventory",
			cmp.Or(o.Profile, os.Getenv("AWS_PROFILE"), "default"))
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read the AWS configuration: %w", err)
	}
	if o.RoleARN != "" {
		c.Credentials = sdk.NewCredentialsCache(stscreds.NewAssumeRoleProvider(sts.NewFromConfig(c), o.RoleARN,
			func(a *stscreds.AssumeRoleOptions) { a.RoleSessionName = "pgrun" }, o.assumeInAnyRegion))
	}
	if c.HTTPClient == nil { // already set if AWS_CA_BUNDLE is used
		c.HTTPClient = transport.NewBuildableClient()
	}
	c.Region = findConfiguredRegion(c)
	return &Session{config: c, outages: o.Outages}, nil
}

// findConfiguredRegion returns the region of the environment or the profile, without the default for STS.
func findConfiguredRegion(c sdk.Config) string {
	var ofEnvironment, ofProfile string
	for _, source := range c.ConfigSources {
		switch source := source.(type) {
		case config.EnvConfig:
			ofEnvironment = source.Region
		case config.SharedConfig:
			ofProfile = source.Region
		}
	}
	return cmp.Or(ofEnvironment, ofProfile)
}

// Credentials returns the credentials that the session signs requests with.
func (s *Session) Credentials(ctx context.Context) (sdk.Credentials, error) {
	credentials, err := s.config.Credentials.Retrieve(ctx)
	if err != nil {
		return credentials, fmt.Errorf("%w: %w", ErrNoCredentials, err)
	}
	return credentials, nil
}

// ErrNoCredentials means that no credentials were found to sign a request.
var ErrNoCredentials = errors.New("no credentials for AWS (set AWS_PROFILE, log in, or give the instance a role)")

// Region returns the configured region, or else the region of the current instance.
func (s *Session) Region(ctx context.Context) (string, error) {
	if s.config.Region != "" {
		return s.config.Region, nil
	}
	me, err := s.Identity(ctx)
	if err != nil {
		return "", fmt.Errorf("no region is known (set AWS_REGION): %w", err)
	}
	return me.Region, nil
}

var regionName = regexp.MustCompile(`^[a-z]{2,4}(-gov|-iso[a-z]?|-de)?-(central|(north|south)?(east|west)?)-[0-9]+$`)

// CheckRegion rejects a malformed region name. It checks only the format, because AWS keeps adding regions.
func CheckRegion(name string) error {
	if !regionName.MatchString(name) || strings.Contains(name, "--") {
		return fmt.Errorf("%q is not an AWS region: use a name such as eu-west-1", name)
	}
	return nil
}

// endpointURL returns the URL of a service in a region.
func (s *Session) endpointURL(service Service, region string) string {
	if address := cmp.Or(os.Getenv("AWS_ENDPOINT_URL_"+service.id), sdk.ToString(s.config.BaseEndpoint)); address != "" {
		return strings.TrimSuffix(address, "/")
	}
	domain := "amazonaws.com"
	if strings.HasPrefix(region, "cn-") {
		domain += ".cn"
	}
	return fmt.Sprintf("https://%s.%s.%s", service.name, region, domain)
}

// Temporary holds temporary credentials, with the field names of the metadata service.
type Temporary struct {
	AccessKeyID     string `json:"AccessKeyId"`
	SecretAccessKey string
	Token           string
	Expiration      time.Time
}

// AssumeHere assumes an IAM role through STS in this instance's region, and returns the role's credentials. role is an
// ARN, or a role name in the instance's account. The credentials last one hour, the maximum for role chaining.
func (s *Session) AssumeHere(ctx context.Context, role string) (Temporary, error) {
	me, err := s.Identity(ctx)
	if err != nil {
		return Temporary{}, err
	}
	if !strings.HasPrefix(role, "arn:") {
		role = fmt.Sprintf("arn:%s:iam::%s:role/%s", partitionOf(me.Region), me.Account, role)
	}
	client := sts.NewFromConfig(s.config, func(o *sts.Options) { o.Region = me.Region })
	got, err := stscreds.NewAssumeRoleProvider(client, role, func(o *stscreds.AssumeRoleOptions) {
		o.RoleSessionName, o.Duration = "pgrun-"+me.Instance, time.Hour
	}).Retrieve(ctx)
	if err != nil {
		return Temporary{}, fmt.Errorf("sts:AssumeRole on %s failed (the instance's role needs this permission, and the "+
			"target role's trust policy must allow the instance's role): %w", role, err)
	}
	return Temporary{got.AccessKeyID, got.SecretAccessKey, got.SessionToken, got.Expires.UTC().Truncate(time.Second)}, nil
}

func partitionOf(region string) string {
	switch {
	case strings.HasPrefix(region, "cn-"):
		return "aws-cn"
	case strings.HasPrefix(region, "us-gov-"):
		return "aws-us-gov"
	}
	return "aws"
}

// Identity identifies an EC2 instance.
type Identity struct{ Instance, Region, Account string }

// Identity queries IMDSv2 for the identity of the current instance.
func (s *Session) Identity(ctx context.Context) (Identity, error) {
	client := imds.NewFromConfig(s.config, func(o *imds.Options) { o.EnableFallback = sdk.FalseTernary })
	document, err := client.GetInstanceIdentityDocument(ctx, nil)
	if err != nil {
		return Identity{}, fmt.Errorf("the instance metadata service (IMDSv2) did not return this instance's identity: %w",
			err)
	}
	return Identity{Instance: document.InstanceID, Region: document.Region, Account: document.AccountID}, nil
}
