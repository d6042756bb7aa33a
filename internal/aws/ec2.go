package aws

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"time"
)

// Terminated is the only state from which an instance never runs again.
const Terminated = "terminated"

// Instance is an EC2 instance, as DescribeInstances returns it.
type Instance struct {
	ID       string     `xml:"instanceId"`
	State    string     `xml:"instanceState>name"`
	Address  netip.Addr `xml:"privateIpAddress"` // a terminated instance has none
	Launched time.Time  `xml:"launchTime"`
	Tags     []Tag      `xml:"tagSet>item"`
	XML      string     `xml:",innerxml"` // all fields, for Vars

	Reservation Reservation `xml:"-"`
}

// Tag is a tag of an instance.
type Tag struct {
	Key   string `xml:"key"`
	Value string `xml:"value"`
}

// Reservation is the request that launched an instance.
type Reservation struct {
	ID        string `xml:"reservationId"`
	Owner     string `xml:"ownerId"`
	Requester string `xml:"requesterId"`
}

// Filter selects the instances that match one of the values.
type Filter struct {
	Name   string
	Values []string
}

// Instances returns the instances of a region that pass all filters.
func (s *Session) Instances(ctx context.Context, region string, filters []Filter) ([]Instance, error) {
	form := url.Values{"MaxResults": {"1000"}}
	for i, filter := range filters {
		prefix := "Filter." + strconv.Itoa(i+1)
		form.Set(prefix+".Name", filter.Name)
		for j, value := range filter.Values {
			form.Set(prefix+".Value."+strconv.Itoa(j+1), value)
		}
	}
	return s.describeInstances(ctx, region, form)
}

// Instance returns one instance by ID. The error code is NoInstance if EC2 does not know the ID.
func (s *Session) Instance(ctx context.Context, region, id string) (Instance, error) {
	found, err := s.describeInstances(ctx, region, url.Values{"InstanceId.1": {id}})
	if err != nil {
		return Instance{}, err
	}
	at := slices.IndexFunc(found, func(i Instance) bool { return i.ID == id })
	if at < 0 {
		return Instance{}, fmt.Errorf("%w for %s", ErrEmpty, id)
	}
	return found[at], nil
}

// ErrEmpty means that EC2 returned an empty list instead of the error NoInstance. This happens for a while after a
// terminated instance has disappeared from EC2's listings.
var ErrEmpty = errors.New("the response is empty")

// NoInstance is the error code for an ID that EC2 does not know yet or has already purged.
const NoInstance = "InvalidInstanceID.NotFound"

// describeInstances reads all pages. An empty page is not necessarily the last.
func (s *Session) describeInstances(ctx context.Context, region string, form url.Values) ([]Instance, error) {
	const maxPages = 10_000
	call := Call{Service: EC2(), Region: region, Action: "DescribeInstances", Resource: "*"}
	var all []Instance
	for range maxPages {
		var page struct {
			XMLName      xml.Name `xml:"DescribeInstancesResponse"`
			Next         string   `xml:"nextToken"`
			Reservations []struct {
				Reservation
				Instances []Instance `xml:"instancesSet>item"`
			} `xml:"reservationSet>item"`
		}
		if err := queryXML(ctx, s, call, form, &page); err != nil {
			return nil, err
		}
		for _, r := range page.Reservations {
			for _, instance := range r.Instances {
				instance.Reservation = r.Reservation
				all = append(all, instance)
			}
		}
		if page.Next == "" {
			return all, nil
		}
		form.Set("NextToken", page.Next)
	}
	return nil, &Unanswered{Call: call, Err: fmt.Errorf("the list of instances does not end after %d pages", maxPages)}
}

// Regions returns the regions that the account has enabled. It queries the given region, or else the configured one.
func (s *Session) Regions(ctx context.Context, region string) ([]string, error) {
	var answer struct {
		XMLName xml.Name `xml:"DescribeRegionsResponse"`
		Names   []string `xml:"regionInfo>item>regionName"`
	}
	region = cmp.Or(region, s.config.Region, "us-east-1")
	err := queryXML(ctx, s, Call{Service: EC2(), Region: region, Action: "DescribeRegions", Resource: "*"}, nil, &answer)
	return slices.DeleteFunc(answer.Names, func(name string) bool { return CheckRegion(name) != nil }), err
}

// queryXML makes a call and decodes the response. It rejects other content, so that a proxy's error page is not
// mistaken for an empty list.
func queryXML[Answer any](ctx context.Context, s *Session, call Call, form url.Values, answer *Answer) error {
	text, err := s.Query(ctx, call, form)
	if err != nil {
		return err
	}
	if err := xml.Unmarshal(text, answer); err != nil {
		return &Unanswered{Call: call, Err: fmt.Errorf("the response is not EC2's XML: %w", err)}
	}
	return nil
}
