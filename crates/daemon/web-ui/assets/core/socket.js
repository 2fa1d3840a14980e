// Endless responses over a WebSocket. As plain requests, those of three tabs would use up a browser's six connections.

/** Browsers delay a WebSocket after earlier ones have failed. */
const OPEN_MS = 3000;
/** The code of a connection that has ended without a close frame. */
const ABNORMAL_CLOSURE = 1006;

/**
 * Returns the response, or nothing if the server has not accepted the WebSocket.
 *
 * @param {URL} url
 * @param {AbortSignal} [signal]
 * @returns {Promise<Response | undefined>}
 */
export function openSocket(url, signal) {
  return new Promise((resolve) => {
    if (signal?.aborted) return resolve(undefined);
    const socket = new WebSocket(url.href.replace(/^http/, "ws"));
    socket.binaryType = "arraybuffer";
    const close = () => {
      socket.onmessage = socket.onclose = null;
      socket.close();
      clearTimeout(timer);
      signal?.removeEventListener("abort", abort);
      resolve(undefined);
    };
    const abort = () => {
      body.error(signal?.reason);
      close();
    };
    const timer = setTimeout(close, OPEN_MS);
    /** @type {ReadableStreamDefaultController<Uint8Array>} */
    let body;
    const stream = new ReadableStream({ start: (controller) => void (body = controller), cancel: close });
    signal?.addEventListener("abort", abort);
    socket.onmessage = ({ data }) => {
      clearTimeout(timer);
      if (typeof data === "string") resolve(new Response(stream, { headers: { "Content-Type": data } }));
      else body.enqueue(new Uint8Array(data));
    };
    socket.onclose = ({ code }) => {
      // A plain response fails with this type too.
      if (code === ABNORMAL_CLOSURE) body.error(new TypeError("the connection was lost"));
      else body.close();
      close();
    };
  });
}
