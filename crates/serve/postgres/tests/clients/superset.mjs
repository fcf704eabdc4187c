// Adds the table `usage` to Superset and draws its chart in Chromium, and prints as JSON what it saw: node superset.mjs URL
import { createRequire } from 'node:module';

// Unlike `import`, this looks in NODE_PATH.
const { chromium } = createRequire(import.meta.url)('playwright-core');

const { CHROMIUM, PICTURE } = process.env;
const ONLY_LOOPBACK = ['--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1', '--no-proxy-server', '--disable-quic'];

const browser = await chromium.launch({ executablePath: CHROMIUM, args: ONLY_LOOPBACK });
const page = await browser.newPage({ baseURL: process.argv[2], viewport: { width: 1440, height: 860 }, locale: 'en-US' });
page.setDefaultTimeout(120_000);

/** Chooses from a list, and returns all that it offered. */
async function choose(name, text) {
  await page.getByRole('combobox', { name }).click();
  const options = page.locator('.ant-select-dropdown', { has: page.getByText(text, { exact: true }) }).locator('.ant-select-item-option');
  const wanted = options.getByText(text, { exact: true });
  await wanted.waitFor();
  const offered = await options.allTextContents();
  await wanted.click();
  return offered;
}

/** The body of the next response to a POST at this path. */
async function posted(path) {
  const response = await page.waitForResponse((found) => found.request().method() === 'POST' && new URL(found.url()).pathname === path);
  if (!response.ok()) throw new Error(await response.text());
  return response.json();
}

/** Counts the colours that run across most of the canvas. Axes and their labels are grey. */
function countLines(canvas) {
  const { data, width } = canvas.getContext('2d').getImageData(0, 0, canvas.width, canvas.height);
  const columns = new Map();
  for (let at = 0; at < data.length; at += 4) {
    const colour = data.subarray(at, at + 3);
    if (data[at + 3] < 255 || Math.max(...colour) - Math.min(...colour) < 40) continue;
    columns.set(`${colour}`, (columns.get(`${colour}`) ?? new Set()).add((at / 4) % width));
  }
  return [...columns.values()].filter((found) => found.size > width / 2).length;
}

try {
  await page.request.post('/login/', { form: { username: 'admin', password: 'admin' } });
  await page.goto('/dataset/add/');
  await choose(/database/i, 'Isotherm');
  await choose(/schema/i, 'public');
  const tables = await choose(/table/i, 'usage');
  await page.getByText('units', { exact: true }).waitFor();
  const [dataset] = await Promise.all([posted('/api/v1/dataset/'), page.getByRole('button', { name: /^Create/ }).first().click()]);

  const params = {
    viz_type: 'echarts_timeseries_line',
    x_axis: 'ts',
    time_grain_sqla: 'P1D',
    metrics: [{ expressionType: 'SIMPLE', aggregate: 'SUM', column: { column_name: 'units' }, label: 'SUM(units)' }],
    groupby: ['customer'],
    limit: 5,
    color_scheme: 'd3Category10',
  };
  const source = { datasource_id: dataset.id, datasource_type: 'table' };
  const saved = await page.request.post('/api/v1/chart/', {
    data: { ...source, slice_name: 'Daily units of the five largest customers', viz_type: params.viz_type, params: JSON.stringify(params) },
  });
  const { id } = await saved.json();
  const [chart] = await Promise.all([posted('/api/v1/chart/data'), page.goto(`/explore/?slice_id=${id}`)]);

  // The lines grow from the left, until two pictures are equal.
  const canvas = page.locator('.chart-container canvas');
  const picture = () => canvas.evaluate((element) => element.toDataURL());
  for (let before; before !== (before = await picture()); ) await page.waitForTimeout(2000);
  if (PICTURE) await page.screenshot({ path: PICTURE });
  console.log(JSON.stringify({ tables, data: chart.result[0].data, lines: await canvas.evaluate(countLines) }));
} catch (error) {
  console.error(await page.locator('body').ariaSnapshot());
  throw error;
} finally {
  await browser.close();
}
