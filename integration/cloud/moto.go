package cloud

import (
	"bytes"
	"context"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/pgrun/pgrun/integration/cloud/front"
)

// motoURL bypasses the front, so that injected faults do not affect the harness.
func (c *Cloud) motoURL() string { return fmt.Sprintf("http://%s:5000", c.AWS.Address) }

// fakeAuthHeader returns a header with the only parts of a signature that moto reads: the service and the region.
func fakeAuthHeader(service, region string) http.Header {
	return http.Header{"Authorization": {fmt.Sprintf(
		"AWS4-HMAC-SHA256 Credential=%s/20260101/%s/%s/aws4_request, SignedHeaders=host, Signature=0",
		front.OperatorKey, region, service)}}
}

func sendRequest(ctx context.Context, method, address string, header http.Header, body io.Reader) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, method, address, body)
	if err != nil {
		return nil, err
	}
	request.Header = header
	direct := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 2 * time.Minute}
	response, err := direct.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode >= http.StatusMultipleChoices {
		return nil, fmt.Errorf("%s %s: %s: %.500s", method, address, response.Status, text)
	}
	return text, err
}

// createdIDs holds the ID of the resource that an EC2 call created.
type createdIDs struct {
	VPC      string `xml:"vpc>vpcId"`
	Subnet   string `xml:"subnet>subnetId"`
	Instance string `xml:"instancesSet>item>instanceId"`
}

func (c *Cloud) callEC2(ctx context.Context, region, action string, form url.Values) (ids createdIDs, err error) {
	form.Set("Action", action)
	form.Set("Version", "2016-11-15")
	header := fakeAuthHeader("ec2", region)
	header.Set("Content-Type", "application/x-www-form-urlencoded")
	text, err := sendRequest(ctx, http.MethodPost, c.motoURL()+"/", header, strings.NewReader(form.Encode()))
	if err != nil {
		return ids, fmt.Errorf("%s: %w", action, err)
	}
	err = xml.Unmarshal(text, &ids)
	return ids, err
}

func (c *Cloud) makeSubnet(ctx context.Context, region string) error {
	network := []string{c.Network(region).String()}
	ids, err := c.callEC2(ctx, region, "CreateVpc", url.Values{"CidrBlock": network})
	if err != nil {
		return err
	}
	ids, err = c.callEC2(ctx, region, "CreateSubnet",
		url.Values{"CidrBlock": network, "VpcId": {ids.VPC}, "AvailabilityZone": {region + "a"}})
	c.subnets[region] = ids.Subnet
	return err
}

// MakeBucket makes a private bucket.
func (c *Cloud) MakeBucket(ctx context.Context, bucket string) error {
	_, err := sendRequest(ctx, http.MethodPut, c.motoURL()+"/"+bucket, fakeAuthHeader("s3", "us-east-1"), nil)
	return err
}

// Put stores an object.
func (c *Cloud) Put(ctx context.Context, bucket, key string, content []byte) error {
	header := fakeAuthHeader("s3", "us-east-1")
	header.Set("Content-Type", "application/octet-stream")
	_, err := sendRequest(ctx, http.MethodPut, c.motoURL()+"/"+bucket+"/"+key, header, bytes.NewReader(content))
	return err
}

// DeleteParameter removes a parameter from a region's Parameter Store.
func (c *Cloud) DeleteParameter(ctx context.Context, region, name string) error {
	body, err := json.Marshal(struct{ Name string }{name})
	if err != nil {
		return err
	}
	header := fakeAuthHeader("ssm", region)
	header.Set("Content-Type", "application/x-amz-json-1.1")
	header.Set("X-Amz-Target", "AmazonSSM.DeleteParameter")
	_, err = sendRequest(ctx, http.MethodPost, c.motoURL()+"/", header, bytes.NewReader(body))
	return err
}
