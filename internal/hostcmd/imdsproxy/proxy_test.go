package imdsproxy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/aws"
	"github.com/pgrun/pgrun/internal/aws/awstest"
)

// issuer numbers the credentials that it issues.
type issuer struct {
	calls int
	lasts time.Duration // 0: it refuses
	cache string
}

func newIssuer(t *testing.T, lasts time.Duration) *issuer {
	return &issuer{lasts: lasts, cache: filepath.Join(t.TempDir(), "credentials")}
}

// newProxy returns a proxy in the state of a new process.
func (i *issuer) newProxy(role string) *Proxy {
	assume := func(context.Context, string) (aws.Temporary, error) {
		if i.calls++; i.lasts == 0 {
			return aws.Temporary{}, errors.New("not allowed")
		}
		return aws.Temporary{AccessKeyID: fmt.Sprint("KEY", i.calls), Expiration: time.Now().Add(i.lasts)}, nil
	}
	return &Proxy{Role: role, Cache: i.cache, Log: io.Discard, Assume: assume}
}

func sendRequest(p *Proxy, method, path, token string) string {
	r, w := httptest.NewRequest(method, path, nil), httptest.NewRecorder()
	r.Header.Set("X-aws-ec2-metadata-token", token)
	p.ServeHTTP(w, r)
	return fmt.Sprint(w.Code, " ", w.Body)
}

func TestOnlyCredentialsAreAnswered(t *testing.T) {
	p := newIssuer(t, time.Hour).newProxy("arn:aws:iam::123456789012:role/db/backups")
	for _, c := range [][4]string{
		{"PUT", "/latest/api/token", "", "200 " + token},
		{"GET", rolesPath, token, "200 backups"},
		{"GET", rolesPath + "/backups", token, `200 {"Code":"Success","Type":"AWS-HMAC","AccessKeyId":"KEY1"`},
		{"GET", rolesPath + "/backups", "", "403"},
		{"GET", "/latest/api/token", "", "403"},
		{"POST", rolesPath + "/backups", token, "404"},
		{"GET", rolesPath + "/instance", token, "404"},
		{"GET", "/latest/user-data", token, "404"},
	} {
		if got := sendRequest(p, c[0], c[1], c[2]); !strings.HasPrefix(got, c[3]) {
			t.Errorf("%s %s: %s, want %s", c[0], c[1], got, c[3])
		}
	}
}

func TestCacheOutlivesTheProcess(t *testing.T) {
	i := newIssuer(t, 0)
	for _, c := range []struct {
		why, role string
		lasts     time.Duration
		want      string
	}{
		{"nothing is known", "a", 0, "403 imds.user_role: not allowed"},
		{"the first", "a", 20 * time.Minute, "KEY2"},
		{"due, and STS fails", "a", 0, "KEY2"},
		{"due", "a", time.Hour, "KEY4"},
		{"not due", "a", time.Hour, "KEY4"},
		{"another role", "b", time.Second, "KEY5"},
		{"expired, and STS fails", "b", 0, "403"},
	} {
		i.lasts = c.lasts
		if got := sendRequest(i.newProxy(c.role), "GET", rolesPath+"/"+c.role, token); !strings.Contains(got, c.want) {
			t.Errorf("%s: %s, want %s", c.why, got, c.want)
		}
	}
	if info, err := os.Stat(i.cache); err != nil || info.Mode() != 0o600 {
		t.Errorf("the cache: %v, %v", info, err)
	}
}

func TestFailureIsNotRepeatedAtOnce(t *testing.T) {
	i := newIssuer(t, 0)
	p := i.newProxy("a")
	sendRequest(p, "GET", rolesPath+"/a", token)
	if got := sendRequest(p, "GET", rolesPath+"/a", token); i.calls != 1 || !strings.Contains(got, "not allowed") {
		t.Errorf("%d calls: %s", i.calls, got)
	}
}

// The SDK is the client here, and the proxy assumes the role at a test server.
func TestServeUntilIdle(t *testing.T) {
	awstest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(ttlHeader, "60")
		if r.Method != http.MethodPost {
			fmt.Fprint(w, `{"region": "eu-west-1", "accountId": "123456789012", "instanceId": "i-1"}`)
			return
		}
		fmt.Fprintf(w, `<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>%s %s</AccessKeyId>
			<SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken><Expiration>2999-01-01T00:00:00Z</Expiration>
			</Credentials></AssumeRoleResult></AssumeRoleResponse>`, r.FormValue("RoleArn"), r.FormValue("DurationSeconds"))
	}))
	root, err := aws.Open(t.Context(), aws.Options{})
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", "http://"+listener.Addr().String())
	user, err := aws.Open(t.Context(), aws.Options{})
	if err != nil {
		t.Fatal(err)
	}
	p, ended := newIssuer(t, 0).newProxy("backups"), make(chan error)
	p.Assume = root.AssumeHere
	go func() { ended <- p.Serve(listener, 2*time.Second) }()
	got, err := user.Credentials(t.Context())
	if err != nil || got.AccessKeyID != "arn:aws:iam::123456789012:role/backups 3600" || got.SessionToken != "t" {
		t.Errorf("%+v: %v", got, err)
	}
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
