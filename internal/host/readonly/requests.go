package readonly

import (
	"fmt"
	"net/url"
	"slices"

	"github.com/pgrun/pgrun/modules"
)

// CheckRequest returns nil for a request that changes nothing, and an error for
// any other.
func CheckRequest(r modules.Request) error {
	if slices.Contains([]string{"", "GET", "HEAD", "OPTIONS"}, r.Method) || r.Method == "POST" && IsReadingPost(r.URL) {
		return nil
	}
	return fmt.Errorf("%s %s is not a read-only request", r.Method, r.URL)
}

// IsReadingPost reports whether a POST to a URL only reads. Every call to etcd's JSON gateway is a POST, including the
// read-only ones.
func IsReadingPost(address string) bool {
	u, err := url.Parse(address)
	if err != nil {
		return false
	}
	return slices.Contains([]string{
		"/v3/kv/range",
		"/v3/cluster/member/list",
		"/v3/maintenance/status",
		"/v3/lease/timetolive",
	}, u.Path)
}
