/** Guards against out-of-order responses: drops a response if that of a later request was already delivered. */
export function newestOnly(): <Result>(
  request: Promise<Result>,
  deliver: (result: Result) => void,
) => Promise<void> {
  let [count, delivered] = [0, 0];
  return async (request, deliver) => {
    const sequence = ++count;
    const result = await request;
    if (sequence < delivered) return;
    delivered = sequence;
    deliver(result);
  };
}
