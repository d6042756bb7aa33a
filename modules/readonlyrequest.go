package modules

import (
	"fmt"
	"net/url"
	"slices"
)

// ReadOnlyRequest returns nil for a request that changes nothing, and an error for
// any other.
func ReadOnlyRequest(r Request) error {
	if slices.Contains([]string{"", "GET", "HEAD", "OPTIONS"}, r.Method) || r.Method == "POST" && ReadOnlyPost(r.URL) {
		return nil
	}
	return fmt.Errorf("%s %s is not a read-only request", r.Method, r.URL)
}

// ReadOnlyPost reports whether a POST to a URL only reads. Every call to etcd's JSON gateway is a POST, including the
// read-only ones.
func ReadOnlyPost(address string) bool {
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
