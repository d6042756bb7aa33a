package aws

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	sdk "github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"

	"github.com/pgrun/pgrun/internal/aws/awstest"
)

const lost, second, third = "eu-west-1", "eu-central-1", "eu-north-1"

type behavior func(*http.Request) (*http.Response, error)

// fakeRegions answers without a network. A region without a behavior returns its name for every secret.
type fakeRegions map[string]behavior

func (f fakeRegions) Do(r *http.Request) (*http.Response, error) {
	region := strings.Split(r.Header.Get("Authorization"), "/")[2]
	if respond := f[region]; respond != nil {
		return respond(r)
	}
	if body, _ := io.ReadAll(r.Body); strings.Contains(string(body), "arn:") && !strings.Contains(string(body), region) {
		return responding(400, `{"__type": "ValidationException"}`)(r)
	}
	return responding(200, fmt.Sprintf(`{"Parameter": {"Value": %q}, "SecretString": %[1]q}`, region))(r)
}

func responding(status int, body string) behavior {
	return func(*http.Request) (*http.Response, error) {
		return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(body))}, nil
	}
}

func failing(err error) behavior {
	return func(*http.Request) (*http.Response, error) { return nil, err }
}

func staySilent(r *http.Request) (*http.Response, error) {
	<-r.Context().Done()
	return nil, context.Cause(r.Context())
}

func (f fakeRegions) openStores(screen *[]string) *Stores {
	show := func(text string) { *screen = append(*screen, text) }
	config := sdk.Config{HTTPClient: f, Credentials: credentials.NewStaticCredentialsProvider("a", "b", "")}
	return &Stores{
		Defaults: func() Defaults { return Defaults{Regions: []string{lost, second, third}} },
		session:  &Session{config: config, outages: &Outages{Note: show, Warn: show}},
	}
}

func TestSecretsComeFromAnotherRegionWithin30Seconds(t *testing.T) {
	for name, fail := range map[string]behavior{
		"refuses":          failing(syscall.ECONNREFUSED),
		"resets":           failing(syscall.ECONNRESET),
		"does not resolve": failing(&net.DNSError{IsNotFound: true}),
		"is unavailable":   responding(503, ""),
		"fails":            responding(400, `{"__type": "InternalServerError"}`),
		"sends a page":     responding(200, "<html>"),
		"is silent":        staySilent,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var screen []string
				stores, began := fakeRegions{lost: fail}.openStores(&screen), time.Now()
				_, err := stores.session.WithPatience(ListTimeout).Instances(t.Context(), lost, nil)
				if !IsOutage(err) {
					t.Fatalf("listing the instances: %v", err)
				}
				stores.session.outages.Add(EC2(), lost, err)
				for i := range 8 {
					parameter, ofParameter := stores.Parameter(t.Context(), fmt.Sprint("/", i))
					secret, ofSecret := stores.Secret(t.Context(), "arn:aws:secretsmanager:eu-west-1:1:secret:app")
					if parameter != second || secret != second {
						t.Fatal(parameter, secret, errors.Join(ofParameter, ofSecret))
					}
				}
				synctest.Wait()
				took, shown := time.Since(began), strings.Join(screen, "\n") // by synctest's clock
				if took+roleTimeout > 30*time.Second || strings.Count(shown, "secrets are read in "+second) != 2 ||
					took > 3*announceAfter && !strings.Contains(shown, "waiting for AWS") {
					t.Errorf("after %s:\n%s", took, shown)
				}
			})
		})
	}
}

func TestOnlyAnOutageLeadsToAnotherRegion(t *testing.T) {
	denied := responding(400, `{"__type": "AccessDeniedException"}`)
	missing := responding(400, `{"__type": "ParameterNotFound"}`)
	for name, c := range map[string]struct {
		regions         fakeRegions
		parameter, want string
	}{
		"denied":         {fakeRegions{lost: denied}, "", "in eu-west-1 is not allowed"},
		"missing":        {fakeRegions{lost: missing}, "", "in eu-west-1: there is no such parameter"},
		"throttled":      {fakeRegions{lost: responding(429, "")}, "", "read in " + second},
		"denied there":   {fakeRegions{lost: staySilent, second: denied}, "", "in eu-central-1 is not allowed"},
		"missing there":  {fakeRegions{lost: staySilent, second: missing}, "", "read in " + third},
		"has no copy":    {fakeRegions{lost: staySilent, second: missing, third: missing}, "", "no other region"},
		"two are silent": {fakeRegions{lost: staySilent, second: staySilent}, "", "eu-central-1 got no response"},
		"named by its ARN": {
			fakeRegions{lost: failing(io.EOF)}, "arn:aws:ssm:eu-west-1:1:parameter/app", "eu-west-1 got no response",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				value, err := c.regions.openStores(new([]string)).Parameter(t.Context(), cmp.Or(c.parameter, "/app"))
				if got := fmt.Sprintln("read in", value, err); !strings.Contains(got, c.want) {
					t.Error(got)
				}
			})
		})
	}
}

func TestARoleIsAssumedInAnotherRegion(t *testing.T) {
	const role = "arn:aws:iam::123456789012:role/dba"
	const profile = "[profile base]\naws_access_key_id=a\naws_secret_access_key=b\n" +
		"[profile dba]\nsource_profile=base\nrole_arn=" + role
	for name, c := range map[string]struct {
		options Options
		status  int // 0: no response
		want    string
	}{
		"of the inventory": {Options{RoleARN: role}, 503, second},
		"of a profile":     {Options{Profile: "dba"}, 0, second},
		"denied":           {Options{RoleARN: role}, 403, ""},
	} {
		t.Run(name, func(t *testing.T) {
			awstest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				io.ReadAll(r.Body) // only then does the server notice that the client has left
				switch region := strings.Split(r.Header.Get("Authorization"), "/")[2]; {
				case region != lost:
					fmt.Fprintf(w, "<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>%s</AccessKeyId>"+
						"<SecretAccessKey>b</SecretAccessKey><SessionToken>c</SessionToken><Expiration>2099-01-01T00:00:00Z"+
						"</Expiration></Credentials></AssumeRoleResult></AssumeRoleResponse>", region)
				case c.status == 0:
					<-r.Context().Done()
				default:
					w.WriteHeader(c.status)
				}
			}))
			os.WriteFile(os.Getenv("AWS_CONFIG_FILE"), []byte(profile), 0o600)
			c.options.Fallbacks = []string{lost, second}
			session, err := Open(t.Context(), c.options)
			if err != nil {
				t.Fatal(err)
			}
			if got, err := session.Credentials(t.Context()); got.AccessKeyID != c.want {
				t.Errorf("assumed in %q: %v", got.AccessKeyID, err)
			}
		})
	}
}
