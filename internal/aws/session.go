// Package aws asks the few services of AWS that pgrun needs. The SDK finds the credentials and
// signs; the requests are written here, since the SDK's client of EC2 alone would double the binary.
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

	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

// Options say as whom a session acts. The zero value is what the AWS CLI would use: the
// environment, ~/.aws, or the instance's role.
type Options struct {
	Profile string
	RoleARN string // assumed with those credentials
	Region  string // of STS, where the configuration has none
}

// Session has credentials for all regions. Several goroutines may use it.
type Session struct {
	config sdk.Config
}

// Open reads the configuration. It contacts nobody.
func Open(ctx context.Context, o Options) (*Session, error) {
	c, err := config.LoadDefaultConfig(ctx, config.WithSharedConfigProfile(o.Profile), config.WithLogger(logging.Nop{}))
	if err != nil {
		return nil, fmt.Errorf("read the configuration of AWS: %w", err)
	}
	if o.RoleARN != "" {
		client := sts.NewFromConfig(c, func(s *sts.Options) { s.Region = cmp.Or(s.Region, o.Region, "us-east-1") })
		c.Credentials = sdk.NewCredentialsCache(stscreds.NewAssumeRoleProvider(client, o.RoleARN,
			func(a *stscreds.AssumeRoleOptions) { a.RoleSessionName = "pgrun" }))
	}
	if c.HTTPClient == nil { // it is there with AWS_CA_BUNDLE
		c.HTTPClient = transport.NewBuildableClient()
	}
	return &Session{config: c}, nil
}

// Credentials returns what the session signs with.
func (s *Session) Credentials(ctx context.Context) (sdk.Credentials, error) {
	credentials, err := s.config.Credentials.Retrieve(ctx)
	if err != nil {
		return credentials, fmt.Errorf("%w: %w", ErrNoCredentials, err)
	}
	return credentials, nil
}

// ErrNoCredentials is the cause where nothing could be signed.
var ErrNoCredentials = errors.New("no credentials for AWS (set AWS_PROFILE, log in, or give the instance a role)")

// Region returns the region of the configuration, or else that of the instance on which this runs.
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

// CheckRegion refuses what cannot be a region's name. It has no list, since AWS adds regions.
func CheckRegion(name string) error {
	if !regionName.MatchString(name) || strings.Contains(name, "--") {
		return fmt.Errorf("%q is no region of AWS: write one such as eu-west-1", name)
	}
	return nil
}

// endpoint returns the address of a service.
func (s *Session) endpoint(service Service, region string) string {
	if address := cmp.Or(os.Getenv("AWS_ENDPOINT_URL_"+service.id), sdk.ToString(s.config.BaseEndpoint)); address != "" {
		return strings.TrimSuffix(address, "/")
	}
	domain := "amazonaws.com"
	if strings.HasPrefix(region, "cn-") {
		domain += ".cn"
	}
	return fmt.Sprintf("https://%s.%s.%s", service.name, region, domain)
}

// Temporary are credentials that expire, with the names that the metadata service has for them.
type Temporary struct {
	AccessKeyID     string `json:"AccessKeyId"`
	SecretAccessKey string
	Token           string
	Expiration      time.Time
}

// AssumeHere returns credentials of a role, from STS in this instance's region. role is an ARN, or
// a name in the instance's account. They last an hour, the most that one role gets of another.
func (s *Session) AssumeHere(ctx context.Context, role string) (Temporary, error) {
	me, err := s.Identity(ctx)
	if err != nil {
		return Temporary{}, err
	}
	if !strings.HasPrefix(role, "arn:") {
		role = fmt.Sprintf("arn:%s:iam::%s:role/%s", partition(me.Region), me.Account, role)
	}
	client := sts.NewFromConfig(s.config, func(o *sts.Options) { o.Region = me.Region })
	got, err := stscreds.NewAssumeRoleProvider(client, role, func(o *stscreds.AssumeRoleOptions) {
		o.RoleSessionName, o.Duration = "pgrun-"+me.Instance, time.Hour
	}).Retrieve(ctx)
	if err != nil {
		return Temporary{}, fmt.Errorf("sts:AssumeRole on %s, which the instance's role needs "+
			"and that role's trust policy must allow: %w", role, err)
	}
	return Temporary{got.AccessKeyID, got.SecretAccessKey, got.SessionToken, got.Expires.UTC().Truncate(time.Second)}, nil
}

func partition(region string) string {
	switch {
	case strings.HasPrefix(region, "cn-"):
		return "aws-cn"
	case strings.HasPrefix(region, "us-gov-"):
		return "aws-us-gov"
	}
	return "aws"
}

// Identity is who an instance is.
type Identity struct{ Instance, Region, Account string }

// Identity asks IMDSv2 on which instance this runs.
func (s *Session) Identity(ctx context.Context) (Identity, error) {
	client := imds.NewFromConfig(s.config, func(o *imds.Options) { o.EnableFallback = sdk.FalseTernary })
	document, err := client.GetInstanceIdentityDocument(ctx, nil)
	if err != nil {
		return Identity{}, fmt.Errorf("the instance metadata service (IMDSv2) does not say which instance this is: %w", err)
	}
	return Identity{Instance: document.InstanceID, Region: document.Region, Account: document.AccountID}, nil
}
