package aws

import (
	"context"
	"fmt"

	transport "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
)

// regionalSTS assumes a role in the first region that responds. The credentials are valid in all regions.
type regionalSTS struct {
	client  *sts.Client
	options Options
}

func (o Options) assumeInAnyRegion(role *stscreds.AssumeRoleOptions) {
	if client, ok := role.Client.(*sts.Client); ok {
		role.Client = regionalSTS{client, o}
	}
}

func (o Options) assumeWebIdentityInAnyRegion(role *stscreds.WebIdentityRoleOptions) {
	if client, ok := role.Client.(*sts.Client); ok {
		role.Client = regionalSTS{client, o}
	}
}

func (r regionalSTS) AssumeRole(
	ctx context.Context, in *sts.AssumeRoleInput, options ...func(*sts.Options),
) (out *sts.AssumeRoleOutput, err error) {
	err = r.tryRegions(func(inRegion func(*sts.Options)) error {
		out, err = r.client.AssumeRole(ctx, in, append(options, inRegion)...)
		return err
	})
	return out, err
}

func (r regionalSTS) AssumeRoleWithWebIdentity(
	ctx context.Context, in *sts.AssumeRoleWithWebIdentityInput, options ...func(*sts.Options),
) (out *sts.AssumeRoleWithWebIdentityOutput, err error) {
	err = r.tryRegions(func(inRegion func(*sts.Options)) error {
		out, err = r.client.AssumeRoleWithWebIdentity(ctx, in, append(options, inRegion)...)
		return err
	})
	return out, err
}

// tryRegions makes one short attempt in the configured region. After an outage, it makes the call in the next region.
func (r regionalSTS) tryRegions(send func(inRegion func(*sts.Options)) error) error {
	regions, outages := withFirst(r.client.Options().Region, r.options.Fallbacks), r.options.Outages
	first := Call{Service: Service{name: "sts"}, Region: regions[0], Action: "AssumeRole"}
	if len(regions) > 1 && outages.findFailure(first.Service, first.Region) == nil {
		stop := outages.announceWait(first)
		err := send(makeOneShortAttempt)
		if stop(); err == nil {
			return nil
		}
		if isSDKOutage(err) {
			outages.Add(first.Service, first.Region, err)
			outages.reportOnce(outages.Warn, fmt.Sprintf("the role is assumed in %s, because %s failed: %v",
				regions[1], first, err))
		}
	}
	if outages.findFailure(first.Service, first.Region) != nil && len(regions) > 1 {
		regions = regions[1:]
	}
	return send(func(o *sts.Options) { o.Region = regions[0] }) // with the SDK's retries, as for throttling
}

func makeOneShortAttempt(o *sts.Options) {
	o.RetryMaxAttempts = 1
	if client, ok := o.HTTPClient.(*transport.BuildableClient); ok {
		o.HTTPClient = client.WithTimeout(roleTimeout)
	}
}
