package inventory

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/pgrun/pgrun/internal/aws"
	"github.com/pgrun/pgrun/internal/aws/roster"
)

// Placeholder is an instance that does not exist yet. It shows which groups and variables such an instance would get.
type Placeholder struct {
	ID, Region string
	Tags       map[string]string
}

// placeholderNetwork is reserved for benchmarks, so that no real host has such an address.
const placeholderNetwork = "198.18.0.0"

// listPlaceholders returns the placeholders in the file's regions as EC2 would list them, whatever the filters are.
func (f *ec2File) listPlaceholders(placeholders []Placeholder) []ec2Region {
	f.Strict = false // expressions may read fields that only a real instance has
	var regions []ec2Region
	address := netip.MustParseAddr(placeholderNetwork)
	for _, p := range placeholders {
		address = address.Next()
		if !slices.Contains(f.regions, p.Region) {
			continue
		}
		instance := aws.Instance{ID: p.ID, State: "running", Address: address, XML: fmt.Sprintf(
			"<instanceId>%s</instanceId><privateDnsName>%[1]s</privateDnsName><privateIpAddress>%s</privateIpAddress>"+
				"<placement><availabilityZone>%sa</availabilityZone></placement>", p.ID, address, p.Region)}
		for _, key := range slices.Sorted(maps.Keys(p.Tags)) {
			instance.Tags = append(instance.Tags, aws.Tag{Key: key, Value: p.Tags[key]})
		}
		region := ec2Region{name: p.Region}
		region.Records = []roster.Record{{Instance: instance, Listed: true}}
		regions = append(regions, region)
	}
	return regions
}
