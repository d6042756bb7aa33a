// Package awslab launches clusters from user data in the lab's mock AWS.
package awslab
