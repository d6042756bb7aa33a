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

// Refusal is an answer of AWS other than success.
type Refusal struct {
	Call
	Status        int
	Code, Message string

	bucketRegion string // where S3 says that the bucket is
}

func (r *Refusal) Error() string {
	said := strings.TrimSuffix(cmp.Or(r.Code, http.StatusText(r.Status))+": "+r.Message, ": ")
	switch {
	case r.Denied():
		return fmt.Sprintf("%s is not allowed: add that action to the policy of the role or user (%s)", r.Call, said)
	case r.Code == "AuthFailure" || r.Code == "UnrecognizedClientException" || r.Code == "OptInRequired":
		return fmt.Sprintf("%s: the credentials are not valid, or the account has not enabled the region (%s)", r.Call, said)
	}
	return fmt.Sprintf("%s: %s", r.Call, said)
}

// Denied reports whether a right is missing.
func (r *Refusal) Denied() bool {
	return slices.Contains([]string{"UnauthorizedOperation", "AccessDenied", "AccessDeniedException"}, r.Code)
}

// Passing reports whether the same call may succeed later.
func (r *Refusal) Passing() bool {
	_, throttled := retry.DefaultThrottleErrorCodes[r.Code]
	return throttled || r.Status == http.StatusTooManyRequests || r.Status >= http.StatusInternalServerError
}

// Code returns the code of a refusal, and "" for any other error.
func Code(err error) string {
	if refusal, ok := errors.AsType[*Refusal](err); ok {
		return refusal.Code
	}
	return ""
}

// refusalOf reads an error in the form of any service: JSON, EC2's XML or S3's.
func refusalOf(call Call, response *http.Response, text []byte) *Refusal {
	var said struct {
		Code       string `json:"__type"`
		Message    string
		EC2Code    string `xml:"Errors>Error>Code"`
		EC2Message string `xml:"Errors>Error>Message"`
	}
	if json.Unmarshal(text, &said) != nil {
		_ = xml.Unmarshal(text, &said) // the status alone is left of what is neither
	}
	code := cmp.Or(said.Code, said.EC2Code)
	return &Refusal{
		Call: call, Status: response.StatusCode, Code: printable(code[strings.LastIndex(code, "#")+1:]),
		Message: printable(cmp.Or(said.Message, said.EC2Message)), bucketRegion: response.Header.Get("X-Amz-Bucket-Region"),
	}
}

// printable returns a line of what a server has said. EC2 appends a page of an encoded message.
func printable(text string) string {
	const most = 300
	text, _, _ = strings.Cut(text, " Encoded authorization failure message")
	return strings.Map(func(r rune) rune { return max(r, ' ') }, text[:min(len(text), most)])
}

// Unanswered is a call that did not reach AWS, or whose answer did not arrive.
type Unanswered struct {
	Call
	Err error
}

func (u *Unanswered) Error() string {
	if lookup, ok := errors.AsType[*net.DNSError](u.Err); ok && lookup.IsNotFound {
		return fmt.Sprintf("%s: %s has no address: is %s a region of AWS, and does DNS work?", u.Call, lookup.Name, u.Region)
	}
	return fmt.Sprintf("%s got no answer: %v", u.Call, u.Err)
}

func (u *Unanswered) Unwrap() error { return u.Err }

// attemptsFor returns how often a call that fails in this way is made.
func attemptsFor(err error) int {
	if refusal, ok := errors.AsType[*Refusal](err); ok && refusal.Passing() {
		return attemptsAnswered
	}
	if _, ok := errors.AsType[*Unanswered](err); ok {
		return attemptsSilent
	}
	return 1
}
