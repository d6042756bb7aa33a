package aws_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/pgrun/pgrun/internal/aws"
	"github.com/pgrun/pgrun/internal/aws/awstest"
)

const goneByARN = "arn:aws:secretsmanager:us-west-2:123456789012:secret:gone"

// serveStores simulates an instance in ap-south-1. The parameter "region" returns the region of the request.
func serveStores(t *testing.T) (metadata *atomic.Int32) {
	metadata = &atomic.Int32{}
	answers := map[string]string{
		"json":    `{"SecretString": "{\"password\": \"hush-hush\", \"port\": 5432}"}`,
		"plain":   `{"SecretString": "hush-hush"}`,
		"binary":  `{"SecretBinary": "AA=="}`,
		"gone":    `{"__type": "ResourceNotFoundException"}`,
		goneByARN: `{"__type": "ResourceNotFoundException"}`,
		"/gone":   `{"__type": "ParameterNotFound"}`,
		"/shut":   `{"__type": "AccessDeniedException"}`,
	}
	awstest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/latest/") {
			metadata.Add(1)
			w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "60")
			if strings.Contains(r.URL.Path, "/iam/") {
				w.WriteHeader(http.StatusNotFound)
			}
			fmt.Fprint(w, `{"region": "ap-south-1"}`)
			return
		}
		var input struct {
			Name, SecretId string
			WithDecryption bool
		}
		json.NewDecoder(r.Body).Decode(&input)
		if strings.HasSuffix(input.Name, "region") && input.WithDecryption {
			fmt.Fprintf(w, `{"Parameter": {"Value": %q}}`, strings.Split(r.Header.Get("Authorization"), "/")[2])
			return
		}
		answer := answers[input.Name+input.SecretId]
		if strings.Contains(answer, "__type") {
			w.WriteHeader(http.StatusBadRequest)
		}
		fmt.Fprint(w, answer)
	}))
	return metadata
}

func storesWith(d aws.Defaults) *aws.Stores {
	return &aws.Stores{Defaults: func() aws.Defaults { return d }}
}

func TestStoresChooseTheRegion(t *testing.T) {
	two := []string{"eu-north-1", "eu-west-2"}
	for name, c := range map[string]struct {
		parameter, configured string
		defaults              aws.Defaults
		want                  string
	}{
		"of the ARN":           {"arn:aws:ssm:us-west-2:123456789012:parameter/region", "", aws.Defaults{}, "us-west-2"},
		"configured":           {"region", "eu-west-1", aws.Defaults{}, "eu-west-1"},
		"configured, listed":   {"region", "eu-west-2", aws.Defaults{Regions: two}, "eu-west-2"},
		"configured, unlisted": {"region", "us-east-1", aws.Defaults{Regions: two}, "eu-north-1"},
		"the inventory's":      {"region", "", aws.Defaults{Regions: two}, "eu-north-1"},
		"on an instance":       {"region", "", aws.Defaults{Regions: two, OnInstance: true}, "ap-south-1"},
		"none is known":        {"region", "", aws.Defaults{}, "ap-south-1"},
	} {
		t.Run(name, func(t *testing.T) {
			metadata := serveStores(t)
			t.Setenv("AWS_REGION", c.configured)
			got, err := storesWith(c.defaults).Parameter(t.Context(), c.parameter)
			if err != nil || got != c.want || metadata.Load() > 0 != (c.want == "ap-south-1") {
				t.Errorf("read in %q after %d requests for metadata, want %q: %v", got, metadata.Load(), c.want, err)
			}
		})
	}
}

func TestStoresReportTheCause(t *testing.T) {
	serveStores(t)
	stores := storesWith(aws.Defaults{})
	for name, want := range map[string]string{
		"plain": "hush-hush", "json#password": "hush-hush",
		"json#user": `the JSON of the secret json has no key "user"`,
		"json#port": `the key "port" of the secret json is not a string`,
		"plain#key": "the secret plain is not a JSON object",
		"binary":    "the secret binary is binary",
		"gone":      "gone in eu-west-1: Secrets Manager has no such secret",
		"/gone":     "/gone in eu-west-1: there is no such parameter",
		"/shut":     "ssm:GetParameter on /shut in eu-west-1 is not allowed",
	} {
		read := stores.Secret
		if name[0] == '/' {
			read = stores.Parameter
		}
		got, err := read(t.Context(), name)
		if err != nil {
			got = err.Error()
			if strings.Contains(err.Error(), "hush") {
				t.Errorf("%s: the error shows the secret", name)
			}
		}
		if !strings.HasPrefix(got, want) {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
}

func TestStoresLookForCredentialsOnce(t *testing.T) {
	metadata := serveStores(t)
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	stores := storesWith(aws.Defaults{})
	_, err := stores.Parameter(t.Context(), "region")
	first := metadata.Load()
	_, again := stores.Secret(t.Context(), "plain")
	if err == nil || again != err || !strings.Contains(err.Error(), "no credentials for AWS") || metadata.Load() != first {
		t.Errorf("%v, then %v", err, again)
	}
}

func TestASecretOfAnotherRegionNeedsItsARN(t *testing.T) {
	serveStores(t)
	for name, advised := range map[string]bool{"gone": true, goneByARN: false} {
		_, err := storesWith(aws.Defaults{}).Secret(t.Context(), name)
		if err == nil || strings.Contains(err.Error(), "name it by its ARN") != advised {
			t.Errorf("%s: %v", name, err)
		}
	}
}
