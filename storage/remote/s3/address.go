package s3

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/gregor-broker/gregor/storage/remote"
)

// bucketLookups has the values of remote.URL.Addressing. By default, minio-go uses virtual hosts only for the clouds that it knows.
var bucketLookups = map[string]minio.BucketLookupType{"": minio.BucketLookupAuto, "virtual": minio.BucketLookupDNS, "path": minio.BucketLookupPath}

// chooseAmazonHost corrects the host to which minio-go sends requests. minio-go replaces every endpoint of AWS with the host that
// its table has for the region, and with the host of us-east-1 if the table lacks the region.
func chooseAmazonHost(client *minio.Client, bucket, region string) error {
	endpoint := client.EndpointURL()
	if !s3utils.IsAmazonEndpoint(*endpoint) {
		return nil
	}
	// AWS's own clients use the IPv4 addresses by default, and firewalls and VPC endpoints are set up for those.
	client.SetS3EnableDualstack(strings.Contains(endpoint.Host, ".dualstack."))

	// The table is private. Signing a URL shows its result, and sends nothing.
	probe, err := minio.New(endpoint.Host, &minio.Options{Region: region, Creds: credentials.NewStaticV4("probe", "probe", "")})
	if err != nil {
		return err
	}
	signed, err := probe.PresignedGetObject(context.Background(), "probe", "probe", time.Minute, nil)
	if err != nil || region == "us-east-1" || signed.Host != "probe.s3.dualstack.us-east-1.amazonaws.com" {
		return err
	}
	host := "s3." + region + ".amazonaws.com"
	if s3utils.GetRegionFromURL(*endpoint) == region {
		host = endpoint.Host
	}
	if strings.Contains(bucket, ".") {
		return fmt.Errorf("the S3 client does not know the region %s, and reaches only buckets without a dot in their names there", region)
	}
	client.SetS3TransferAccelerate(host) // the only way to fix the host; it has no other effect
	return nil
}

// ignoredEndpoint returns a hint for errors if AWS's tools would use another server than the URL names, or else "". Only the URL says where
// the bucket is, so that a variable which was set for another program cannot redirect a backup.
func ignoredEndpoint(u remote.URL) string {
	const hint = "; the request went to AWS, because gregor ignores %s: for another server, add endpoint= to the bucket's URL"
	if u.Scheme != "s3" || u.Endpoint != "" {
		return ""
	}
	for _, variable := range []string{"AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"} {
		if os.Getenv(variable) != "" {
			return fmt.Sprintf(hint, variable)
		}
	}
	home, _ := os.UserHomeDir() // without a home, the file is not found
	name := cmp.Or(os.Getenv("AWS_CONFIG_FILE"), filepath.Join(home, ".aws", "config"))
	if text, err := os.ReadFile(name); err == nil && strings.Contains(string(text), "endpoint_url") {
		return fmt.Sprintf(hint, fmt.Sprintf("endpoint_url in %q", name))
	}
	return ""
}
