package inventory

import (
	"context"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/aws"
)

// useStores has AWS answer for !ssm and !secretsmanager. defaults is called when the first of
// them is needed, so after all files are read.
func (i *Inventory) useStores(defaults func() aws.Defaults) {
	stores := &aws.Stores{Defaults: defaults}
	i.Files.UseStores(func(ctx context.Context, tag, name string) (string, error) {
		if tag == config.TagSSM {
			return stores.Parameter(ctx, name)
		}
		return stores.Secret(ctx, name)
	})
}
