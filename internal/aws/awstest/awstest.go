// Package awstest keeps unit tests away from the real AWS.
package awstest

import (
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
)

// Serve has a handler answer all calls of this test, those for instance metadata too, and returns its
// address. The test gets credentials, a region and a cache folder of its own, and none of the user's.
func Serve(t *testing.T, handler http.Handler) string {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	for _, variable := range Environment(server.URL, t.TempDir()) {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
	return server.URL
}

// Environment returns the variables with which a process asks nobody but the server at an address.
func Environment(address, folder string) []string {
	return []string{
		"AWS_ENDPOINT_URL=" + address, "AWS_EC2_METADATA_SERVICE_ENDPOINT=" + address,
		"AWS_ACCESS_KEY_ID=testing", "AWS_SECRET_ACCESS_KEY=testing", "AWS_REGION=eu-west-1",
		"AWS_CONFIG_FILE=" + folder + "/config", "AWS_SHARED_CREDENTIALS_FILE=" + folder + "/credentials",
		"XDG_CACHE_HOME=" + folder,
	}
}
