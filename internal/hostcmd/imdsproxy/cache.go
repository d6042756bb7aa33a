package imdsproxy

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"time"

	"github.com/pgrun/pgrun/internal/aws"
	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/host/release"
)

const (
	// When credentials expire within five minutes, pgBackRest fetches them again before each request to S3. Renewing them
	// much earlier lets archiving survive an STS outage.
	renewBefore   = 30 * time.Minute
	assumeTimeout = 10 * time.Second
	// After a failure, STS is not called for this long, because any user can send any number of requests.
	failureBackoff = 10 * time.Second
)

// cacheFile is the content of the cache.
type cacheFile struct {
	Format release.Format `json:"format"`
	Role   string
	aws.Temporary
}

// getCredentials returns the cached credentials. If they expire soon, it first tries to renew them.
func (p *Proxy) getCredentials() (aws.Temporary, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	known := p.readCache()
	if time.Until(known.Expiration) > renewBefore {
		return known, nil
	}
	if time.Since(p.failed) > failureBackoff {
		ctx, cancel := context.WithTimeout(context.Background(), assumeTimeout)
		defer cancel()
		fresh, err := p.Assume(ctx, p.Role)
		if err == nil {
			p.writeCache(fresh)
			return fresh, nil
		}
		p.failed, p.failure = time.Now(), err
		fmt.Fprintln(p.Log, err)
	}
	if time.Until(known.Expiration) > time.Minute {
		return known, nil
	}
	return aws.Temporary{}, p.failure
}

// readCache returns the cached credentials, or the zero value if they are missing, truncated or for another IAM role.
func (p *Proxy) readCache() aws.Temporary {
	var known cacheFile
	if osfile.ReadJSON(p.Cache, &known) != nil || known.Role != p.Role {
		return aws.Temporary{}
	}
	return known.Temporary
}

func (p *Proxy) writeCache(fresh aws.Temporary) {
	text, _ := json.Marshal(cacheFile{Role: p.Role, Temporary: fresh}) // strings and a time always marshal
	if err := os.WriteFile(p.Cache, text, 0o600); err != nil {
		fmt.Fprintln(p.Log, "cannot cache the credentials:", err)
	}
}
