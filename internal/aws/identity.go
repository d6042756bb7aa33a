package aws

import (
	"context"
	"fmt"

	sdk "github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"
)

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
