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
	mostDownload  = 512 << 20
	mostRedirects = 10
)

// download returns what is at a URL. Its messages leave out the password that a URL may have.
func download(ctx context.Context, c *module.Call, address string, verify bool) ([]byte, error) {
	at := &url.URL{}
	for range mostRedirects {
		next, err := at.Parse(address)
		if err != nil {
			return nil, fmt.Errorf("src or its redirect is not a URL: %w", errors.Unwrap(err))
		}
		at = next
		plain := *at
		plain.User = nil
		password, _ := at.User.Password()
		answer, err := c.Host.Send(ctx, modules.Request{
			Method: "GET", URL: plain.String(), User: at.User.Username(), Password: password,
			Header: map[string]string{"User-Agent": "ansible-httpget", "Accept-Encoding": "identity"},
			Proxy:  c.Proxy(at), Insecure: !verify, Deadline: patience, Silence: time.Minute, MaxBody: mostDownload,
		})
		if err != nil {
			return nil, err
		}
		if answer.Status == 200 {
			return answer.Body, nil
		}
		if address = answer.Header["Location"]; answer.Status/100 != 3 || address == "" {
			return nil, fmt.Errorf("downloading %s: HTTP Error %d: %s", &plain, answer.Status, answer.Reason)
		}
	}
	return nil, fmt.Errorf("src redirects more than %d times", mostRedirects)
}
