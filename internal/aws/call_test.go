package aws_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/pgrun/pgrun/internal/aws"
	"github.com/pgrun/pgrun/internal/aws/awstest"
)

func sessionWith(t *testing.T, handler http.HandlerFunc) *aws.Session {
	t.Helper()
	awstest.Serve(t, handler)
	session, err := aws.Open(t.Context(), aws.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return session
}

func TestAThrottledCallIsRepeated(t *testing.T) {
	var calls atomic.Int32
	session := sessionWith(t, func(w http.ResponseWriter, _ *http.Request) {
		if calls.Add(1) < 3 {
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprint(w, "<Response><Errors><Error><Code>RequestLimitExceeded</Code></Error></Errors></Response>")
		}
	})
	call := aws.Call{Service: aws.EC2(), Region: "eu-west-1", Action: "DescribeInstances"}
	if _, err := session.Query(t.Context(), call, nil); err != nil {
		t.Fatal(err)
	}
	if calls.Load() != 3 {
		t.Errorf("%d calls", calls.Load())
	}
}

func TestAnObjectIsFetchedFromItsBucketsRegion(t *testing.T) {
	session := sessionWith(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case !strings.Contains(r.Header.Get("Authorization"), "/eu-central-1/s3/"):
			w.Header().Set("X-Amz-Bucket-Region", "eu-central-1")
			w.WriteHeader(http.StatusMovedPermanently)
		case r.URL.Path == "/files/a/b":
			fmt.Fprint(w, "content")
		default:
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprint(w, "<Error><Code>AccessDenied</Code><Message>Access Denied</Message></Error>")
		}
	})
	content, err := session.Get(t.Context(), aws.Object{Bucket: "files", Key: "a/b"}, "eu-west-1")
	if err != nil {
		t.Fatal(err)
	}
	if string(content) != "content" {
		t.Errorf("%q", content)
	}
	_, err = session.Get(t.Context(), aws.Object{Bucket: "files", Key: "c"}, "eu-west-1")
	if !strings.Contains(fmt.Sprint(err), "s3:GetObject on s3://files/c in eu-central-1 is not allowed") {
		t.Error(err)
	}
}

func TestRegionsAreKnownByTheirForm(t *testing.T) {
	for name, valid := range map[string]bool{
		"eu-west-1": true, "ap-southeast-7": true, "us-gov-east-1": true, "il-central-1": true, "cn-northwest-1": true,
		"eusc-de-east-1": true, "": false, "eu-west-1a": false, "eu-wets-1": false, "eu--1": false, "EU-WEST-1": false,
	} {
		if err := aws.CheckRegion(name); (err == nil) != valid {
			t.Errorf("%q: %v", name, err)
		}
	}
}
