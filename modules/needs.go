package modules

import (
	"slices"
	"strings"
)

// PackageNeeds are the packages that pgrun may install on a host, each as NAME or NAME=VERSION.
type PackageNeeds struct {
	Required []string `json:"required,omitempty"`
	// Optional packages are bundled if the sources have them. A host may never need them.
	Optional []string `json:"optional,omitempty"`
}

// Add returns both needs together, sorted.
func (n PackageNeeds) Add(more PackageNeeds) PackageNeeds {
	join := func(a, b []string) []string { return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b)))) }
	return PackageNeeds{Required: join(n.Required, more.Required), Optional: join(n.Optional, more.Optional)}
}

// Has reports whether the needs mention a package, in any version.
func (n PackageNeeds) Has(name string) bool {
	return slices.ContainsFunc(slices.Concat(n.Required, n.Optional), func(spec string) bool {
		return spec == name || strings.HasPrefix(spec, name+"=")
	})
}

// PackageSource says which bundle a host installs from, and where a new one comes from.
type PackageSource struct {
	Path      string // of the bundle that the host installs from, or ""
	From      string // the source that a new bundle comes from; "" if none can be made
	IsFromSet bool   // From is not merely a default
	URIs      []string
}
