package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/xuri/excelize/v2"

	"github.com/weirhq/weir/internal/test/testenv/guide"
)

func TestGuideImportCustomers(t *testing.T) {
	t.Parallel()
	dev := startDevProcess(t, guide.Build(t, "cmd/weir"), "weir dev")
	require.Eventually(t, func() bool {
		return strings.Contains(inCheckout(t, "weir customer list", dev.env...), "library")
	}, time.Minute, 50*time.Millisecond, "the last of the example customers")
	file := filepath.Join(t.TempDir(), "customers.csv")
	page := dev.localise(t, guide.Read(t, "../../docs/guides/import-customers.md")).Replace("customers.csv", file)
	require.NoError(t, os.WriteFile(file, []byte(page.Blocks(t, "csv")[0]), 0o600))
	dev.run(t, page, "Define the plans", "Import the sheet")

	before, after, _ := strings.Cut(string(page.Section(t, "Give everybody a limit")), "```yaml")
	guide.Page(before).Run(t, dev.env...)
	require.NoError(t, os.WriteFile(dev.policyFile, []byte(strings.Join(page.Blocks(t, "yaml"), "")), 0o600))
	guide.Page(after).Run(t, dev.env...)
	dev.run(t, page, "Import it again")

	book, workbook := excelize.NewFile(), filepath.Join(t.TempDir(), "customers.xlsx")
	require.NoError(t, book.SetSheetRow("Sheet1", "A1", &[]string{"Customer ID", "Plan"}))
	require.NoError(t, book.SetSheetRow("Sheet1", "A2", &[]string{"C-5", "Team"}))
	require.NoError(t, book.SaveAs(workbook))
	assert.Contains(t, inCheckout(t, "weir customer import "+workbook, dev.env...), "1 created")
	dev.run(t, dev.localise(t, guide.Read(t, "testdata/support.md")).Replace("customers.csv", file), "Imports", "The customer alone", "Warnings")
}

func TestGuideEnterEarlierUsage(t *testing.T) {
	t.Parallel()
	dev := startDevProcess(t, guide.Build(t, "cmd/weir"), "weir dev")
	page := dev.localise(t, guide.Read(t, "../../docs/guides/import-customers.md"))
	for i, name := range []string{"customers.csv", "usage.csv"} {
		file := filepath.Join(t.TempDir(), name)
		require.NoError(t, os.WriteFile(file, []byte(page.Blocks(t, "csv")[i]), 0o600))
		page = page.Replace(name, file)
	}

	now := time.Now().UTC().Format(time.RFC3339)
	dev.run(t, page.Replace("2027-03-14T09:00:00Z", now), "Define the plans", "Import the sheet", "Enter earlier usage")

	page = dev.localise(t, guide.Read(t, "testdata/corrections.md"))
	page = page.Replace("NOW", now, "receipt.txt", filepath.Join(t.TempDir(), "receipt"))
	dev.run(t, page, "Bad files", "Policies", "Only the quota", "Receipts")
}
