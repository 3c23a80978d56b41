// Jest loads the package as CommonJS, with its own module resolver.
const { expect, jest: mocks, test } = require("@jest/globals");
const { start } = require("gregor-broker");

test("starts and stops under fake timers", async () => {
  mocks.useFakeTimers();
  const broker = await start();
  await broker.createTopic("orders");
  await expect(broker.createTopic("orders")).rejects.toThrow("already exists");
  expect(typeof Symbol.asyncDispose).toBe("symbol");
  await broker[Symbol.asyncDispose]();
}, 120_000);
