package backup

import (
	"context"
	"path/filepath"
	"testing"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// TestAzure runs the store's contract against Azurite. Then a cluster reads tiered records from Azurite, and is restored from there.
func TestAzure(t *testing.T) {
	address, stop, err := harness.StartAzurite()
	must(t, err)
	t.Cleanup(stop)
	t.Setenv("GREGOR_TEST_AZURITE", address)
	t.Setenv("AZURE_STORAGE_ACCOUNT", harness.AzureAccount)
	t.Setenv("AZURE_STORAGE_KEY", harness.AzureKey)
	// The contract's test also creates the container.
	must(t, harness.Run(filepath.Dir(harness.Root()), "go", "test", "-vet=off", "-count=1", "-run=TestAzurite", "./storage/remote/azblob"))

	c := startCluster(t, "'azblob://backups/kafka?endpoint=http://"+address+"'", "remote.backup.interval.ms=3000")
	expect(t, c.run("gregor tier test "+pageBucket).output(), "The bucket works")
	shop := openShop(c)
	c.addUserAndSchema(orders)
	readOrders := func(ctx context.Context) error {
		input, err := c.committed(ctx, orders)
		if err != nil {
			return err
		}
		return checkInput(input, shop.written(), restorePoint{})
	}
	shop.writeOrders(200)
	shop.awaitOrdersInBucket()
	await(t, "the tiered orders", readOrders)
	shop.writeOrders(200)
	c.awaitBackup(orders, int64(len(shop.written())))

	c.destroy()
	c.restore("")
	c.checkUserAndSchema(orders, "shop-customers")
	shop.writeOrders(200)
	await(t, "the restored and the new orders", readOrders)
	await(t, "the topic that was only backed up", func(ctx context.Context) error {
		table, err := c.committed(ctx, "shop-customers")
		return unless(err == nil && len(table) == customers, "%d customers, %v", len(table), err)
	})
	expect(t, c.run("gregor tier check --from "+pageBucket+" --records").output(), "Nothing is missing or damaged")
}
