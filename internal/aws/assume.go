package aws

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
)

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
