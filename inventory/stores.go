package inventory

import (
	"context"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/aws"
)

// useStores has AWS answer for !ssm and !secretsmanager. It begins when the first of them is needed, so
// after all files are read.
func (i *Inventory) useStores() {
	stores := &aws.Stores{Defaults: func() aws.Defaults {
		return aws.Defaults{
			Options: aws.Options{Profile: i.login.Profile, RoleARN: i.login.RoleARN}, Regions: i.regions, OnInstance: i.local,
		}
	}}
	i.Files.UseStores(func(ctx context.Context, tag, name string) (string, error) {
		if i.unlisted { // only a certificate is asked for then, and nobody looks at it
			return name, nil
		}
		if tag == config.TagSSM {
			return stores.Parameter(ctx, name)
		}
		return stores.Secret(ctx, name)
	})
}

// Login says as whom AWS is asked. The zero value is as the environment says.
type Login struct{ Profile, RoleARN string }

// Login returns that of the first aws_ec2 file that has one.
func (i *Inventory) Login() Login { return i.login }
