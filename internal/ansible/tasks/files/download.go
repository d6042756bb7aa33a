package files

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"time"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/modules"
)

const (
	maxDownloadSize = 512 << 20
	maxRedirects    = 10
)

// downloadURL returns the content at a URL. Its errors omit any password in the URL.
func downloadURL(ctx context.Context, c *module.Call, address string, verify bool) ([]byte, error) {
	at := &url.URL{}
	for range maxRedirects {
		next, err := at.Parse(address)
		if err != nil {
			return nil, fmt.Errorf("invalid URL in src or in a redirect: %w", errors.Unwrap(err))
		}
		at = next
		plain := *at
		plain.User = nil
		password, _ := at.User.Password()
		response, err := c.Host.Send(ctx, modules.Request{
			Method: "GET", URL: plain.String(), User: at.User.Username(), Password: password,
			Header: map[string]string{"User-Agent": "ansible-httpget", "Accept-Encoding": "identity"},
			Proxy:  c.Proxy(at), Insecure: !verify, Deadline: commandTimeout, Silence: time.Minute, MaxBody: maxDownloadSize,
		})
		if err != nil {
			return nil, err
		}
		if response.Status == 200 {
			return response.Body, nil
		}
		if address = response.Header["Location"]; response.Status/100 != 3 || address == "" {
			return nil, fmt.Errorf("downloading %s: HTTP Error %d: %s", &plain, response.Status, response.Reason)
		}
	}
	return nil, fmt.Errorf("the URL in src redirects more than %d times", maxRedirects)
}
