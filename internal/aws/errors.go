package aws

import (
	"cmp"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws/retry"
)

func (c Call) String() string {
	on := ""
	if c.Resource != "" {
		on = " on " + c.Resource
	}
	return fmt.Sprintf("%s:%s%s in %s", c.Service.name, c.Action, on, c.Region)
}

// Refusal is an error response from AWS.
type Refusal struct {
	Call
	Status        int
	Code, Message string

	bucketRegion string // the bucket's region, as reported by S3
}

func (r *Refusal) Error() string {
	reported := strings.TrimSuffix(cmp.Or(r.Code, http.StatusText(r.Status))+": "+r.Message, ": ")
	switch {
	case r.Denied():
		return fmt.Sprintf("%s is not allowed: add that action to the policy of the role or user (%s)", r.Call, reported)
	case r.Code == "AuthFailure" || r.Code == "UnrecognizedClientException" || r.Code == "OptInRequired":
		return fmt.Sprintf("%s: the credentials are not valid, or the account has not enabled the region (%s)", r.Call,
			reported)
	}
	return fmt.Sprintf("%s: %s", r.Call, reported)
}

// Denied reports whether an IAM permission is missing.
func (r *Refusal) Denied() bool {
	return slices.Contains([]string{"UnauthorizedOperation", "AccessDenied", "AccessDeniedException"}, r.Code)
}

// Passing reports whether the error is transient, so that the same call may succeed later.
func (r *Refusal) Passing() bool {
	isInternal := slices.Contains([]string{"InternalServerError", "InternalServiceError", "InternalFailure"}, r.Code)
	return r.isThrottled() || isInternal || r.Status >= http.StatusInternalServerError
}

func (r *Refusal) isThrottled() bool {
	_, hasCode := retry.DefaultThrottleErrorCodes[r.Code]
	return hasCode || r.Status == http.StatusTooManyRequests
}

// Code returns the AWS error code of a Refusal, and "" for any other error.
func Code(err error) string {
	if refusal, ok := errors.AsType[*Refusal](err); ok {
		return refusal.Code
	}
	return ""
}

// parseRefusal parses an error response in any service's format: JSON, EC2's XML or S3's XML.
func parseRefusal(call Call, response *http.Response, text []byte) *Refusal {
	var reported struct {
		Code       string `json:"__type"`
		Message    string
		EC2Code    string `xml:"Errors>Error>Code"`
		EC2Message string `xml:"Errors>Error>Message"`
	}
	if json.Unmarshal(text, &reported) != nil {
		_ = xml.Unmarshal(text, &reported) // if the body is neither, only the HTTP status is reported
	}
	code := cmp.Or(reported.Code, reported.EC2Code)
	return &Refusal{
		Call: call, Status: response.StatusCode, Code: sanitizeMessage(code[strings.LastIndex(code, "#")+1:]),
		Message:      sanitizeMessage(cmp.Or(reported.Message, reported.EC2Message)),
		bucketRegion: response.Header.Get("X-Amz-Bucket-Region"),
	}
}

// sanitizeMessage shortens a server's message to one printable line. It drops the long encoded message that EC2
// appends.
func sanitizeMessage(text string) string {
	const maxLength = 300
	text, _, _ = strings.Cut(text, " Encoded authorization failure message")
	return strings.Map(func(r rune) rune { return max(r, ' ') }, text[:min(len(text), maxLength)])
}

// Unanswered is the error of a call that did not reach AWS or got no response.
type Unanswered struct {
	Call
	Err error
}

func (u *Unanswered) Error() string {
	if lookup, ok := errors.AsType[*net.DNSError](u.Err); ok && lookup.IsNotFound {
		return fmt.Sprintf("%s: %s does not resolve: is %s an AWS region, and does DNS work?", u.Call, lookup.Name, u.Region)
	}
	return fmt.Sprintf("%s got no response: %v", u.Call, u.Err)
}

func (u *Unanswered) Unwrap() error { return u.Err }

// maxAttempts returns the number of attempts for a call that fails with err.
func maxAttempts(err error) int {
	if refusal, ok := errors.AsType[*Refusal](err); ok && refusal.Passing() {
		return transientAttempts
	}
	if _, ok := errors.AsType[*Unanswered](err); ok {
		return noResponseAttempts
	}
	return 1
}
