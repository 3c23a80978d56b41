package s3

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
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
