/*
 * Runs a credential plugin as a child process, with limits on its run time and output size. The plugin prints
 * the credential on stdout and errors on stderr. A struct kube_exec is freed after its three libuv handles
 * (the process and two pipes) have closed.
 */
#include <openssl/evp.h>
#include <signal.h>
#include <string.h>

#include "base/mem.h"
#include "kube/client/internal.h"

#define PLUGIN_TIMEOUT_MS 30000
#define OUTPUT_BYTES_MAX  ((size_t)1024 * 1024)
#define SHOWN_BYTES       120
#define INFO_VARIABLE     "KUBERNETES_EXEC_INFO"
#define STREAMS           2

struct plugin_stream {
    uv_pipe_t pipe;
    struct buf text;
    bool at_eof;
};

struct kube_exec {
    /*
     * The client that waits for the plugin's result. Set to NULL when the result is reported, or by
     * kube_exec_cancel().
     */
    struct kube *kube;
    struct loop *loop;
    uv_process_t process;
    struct plugin_stream streams[STREAMS]; /* stdout and stderr. */
    struct loop_timer timer;
    /*
     * Reports that the plugin could not be started. This is a task so that the report never comes from inside
     * kube_exec_start().
     */
    struct loop_task spawn_failed;
    int open_handles;
    bool exited;
    int64_t exit_status;
    int signal;
    bool closing;
    struct error error;
    char read_buffer[4096];
};

/* --- finishing --- */

static void free_exec(struct kube_exec *exec)
{
    for (unsigned i = 0; i < STREAMS; i++) {
        kube_wipe(&exec->streams[i].text);
    }
    mem_free(exec);
}

static void on_closed(uv_handle_t *handle)
{
    struct kube_exec *exec = handle->data;
    if (--exec->open_handles == 0) {
        free_exec(exec);
    }
}

static void close_pipes(struct kube_exec *exec)
{
    exec->closing = true;
    loop_timer_stop(exec->loop, &exec->timer);
    for (unsigned i = 0; i < STREAMS; i++) {
        uv_close((uv_handle_t *)&exec->streams[i].pipe, on_closed);
    }
}

static void close_process(struct kube_exec *exec)
{
    uv_close((uv_handle_t *)&exec->process, on_closed);
}

static void finish(struct kube_exec *exec, enum err err)
{
    struct kube *kube = exec->kube;
    exec->kube = NULL;
    /* The output buffers stay valid until the pipes finish closing, at the end of the loop iteration. */
    close_pipes(exec);
    /* If the process is still running, on_exit_status() closes its handle later. */
    if (exec->exited) {
        close_process(exec);
    }
    if (kube != NULL) {
        kube_credential_exec_done(kube, err, buf_str(&exec->streams[0].text), &exec->error);
    }
}

static void abort_plugin(struct kube_exec *exec, const char *reason)
{
    if (!exec->exited) {
        (void)uv_process_kill(&exec->process, SIGKILL);
    }
    (void)error_set(&exec->error, EA_UNAUTHENTICATED, "the credential plugin %s", reason);
    finish(exec, EA_UNAUTHENTICATED);
}

static void finish_if_complete(struct kube_exec *exec)
{
    if (exec->closing || !exec->exited || !exec->streams[0].at_eof || !exec->streams[1].at_eof) {
        return;
    }
    if (exec->exit_status == 0 && exec->signal == 0) {
        finish(exec, EA_OK);
        return;
    }
    char stderr_text[SHOWN_BYTES];
    (void)str_escape(str_trim(buf_str(&exec->streams[1].text)), stderr_text, sizeof stderr_text);
    (void)error_set(&exec->error, EA_UNAUTHENTICATED, "the credential plugin failed with %s %d: %s",
                    exec->signal != 0 ? "signal" : "exit code",
                    exec->signal != 0 ? exec->signal : (int)exec->exit_status, stderr_text);
    finish(exec, EA_UNAUTHENTICATED);
}

/* --- process events --- */

static void on_exit_status(uv_process_t *process, int64_t status, int signal)
{
    struct kube_exec *exec = process->data;
    loop_enter(exec->loop);
    exec->exited = true;
    exec->exit_status = status;
    exec->signal = signal;
    if (exec->closing) {
        close_process(exec);
    } else {
        finish_if_complete(exec);
    }
}

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *out)
{
    struct kube_exec *exec = handle->data;
    *out = uv_buf_init(exec->read_buffer, sizeof exec->read_buffer);
}

static void on_text(uv_stream_t *pipe, ssize_t n, const uv_buf_t *bytes)
{
    struct kube_exec *exec = pipe->data;
    struct plugin_stream *stream = CONTAINER_OF(pipe, struct plugin_stream, pipe);
    loop_enter(exec->loop);
    if (n > 0 && (size_t)n <= OUTPUT_BYTES_MAX - stream->text.n) {
        buf_add(&stream->text, bytes->base, (size_t)n);
    } else if (n > 0) {
        abort_plugin(exec, "produced too much output");
    } else if (n < 0) {
        stream->at_eof = true;
        (void)uv_read_stop(pipe);
        finish_if_complete(exec);
    }
}

static void on_timeout(struct loop *loop, struct loop_timer *timer)
{
    abort_plugin(CONTAINER_OF(timer, struct kube_exec, timer), "timed out");
}

static void on_spawn_failed(struct loop *loop, struct loop_task *task)
{
    struct kube_exec *exec = CONTAINER_OF(task, struct kube_exec, spawn_failed);
    exec->exited = true; /* The process never started, so no exit callback will come. */
    finish(exec, EA_UNAUTHENTICATED);
}

/* --- starting --- */

static void add_text(const char *key, const char *value, struct buf *out)
{
    if (value != NULL) {
        buf_format(out, ",\"%s\":", key);
        buf_add_json(out, str_of(value));
    }
}

/* Adds the cluster's CA certificate, because the plugin may need to connect to the same server. */
static void add_ca(const struct kube_access *access, struct buf *out)
{
    struct buf pem = BUF_EMPTY;
    if (access->ca.n > 0) {
        buf_add_str(&pem, buf_str(&access->ca));
    } else if (access->ca_file == NULL ||
               kube_read_file(access->ca_file, KUBE_FILE_BYTES_MAX, &pem, NULL) != EA_OK) {
        buf_clear(&pem); /* Omit an unreadable CA. The connection to the API server will report that error. */
    }
    if (pem.n > 0) {
        buf_format(out, ",\"certificate-authority-data\":\"");
        /* Reserve space for the base64 text and for the NUL that EVP_EncodeBlock() appends. */
        char *dest = buf_reserve(out, pem.n / 3 * 4 + 5);
        out->n += (size_t)EVP_EncodeBlock((unsigned char *)dest, (const unsigned char *)pem.p, (int)pem.n);
        buf_format(out, "\"");
    }
    buf_fini(&pem);
}

static void add_info(const struct kube *kube, struct buf *out)
{
    const struct kube_access *access = &kube->access;
    buf_format(out,
               INFO_VARIABLE
               "={\"kind\":\"ExecCredential\",\"apiVersion\":\"%s\",\"spec\":{\"interactive\":false",
               access->plugin->api_version);
    if (access->plugin->cluster_info) {
        buf_format(out, ",\"cluster\":{\"server\":");
        buf_add_json(out, str_of(access->server));
        add_text("tls-server-name", access->server_name, out);
        add_text("proxy-url", access->proxy, out);
        if (access->insecure) {
            buf_format(out, ",\"insecure-skip-tls-verify\":true");
        }
        add_ca(access, out);
        if (access->exec_config != NULL) {
            char *config = json_dumps(access->exec_config, JSON_COMPACT | JSON_ENCODE_ANY);
            buf_format(out, ",\"config\":");
            buf_add_str(out, str_of(config));
            mem_free(config);
        }
        buf_format(out, "}");
    }
    buf_format(out, "}}");
    buf_add(out, "", 1);
}

static bool same_name(const char *a, const char *b)
{
    size_t n = strcspn(a, "=");
    return n == strcspn(b, "=") && memcmp(a, b, n) == 0;
}

/*
 * Builds the plugin's environment from kube->env, the variables in the kubeconfig's `exec` section, and
 * `info` (KUBERNETES_EXEC_INFO=...). The last two override kube->env. The caller frees the array but not its
 * strings.
 */
static char **make_env(const struct kube *kube, char *info)
{
    const struct kube_plugin *plugin = kube->access.plugin;
    size_t n = 0;
    size_t n_inherited = 0;
    while (kube->env[n_inherited] != NULL) {
        n_inherited++;
    }
    char **env = mem_zalloc((n_inherited + KUBE_EXEC_ARGS_MAX + 2) * sizeof *env);
    for (size_t i = 0; plugin->env[i] != NULL; i++) {
        env[n++] = plugin->env[i];
    }
    env[n++] = info;
    size_t n_overrides = n;
    for (size_t i = 0; i < n_inherited; i++) {
        bool is_overridden = false;
        for (size_t k = 0; k < n_overrides; k++) {
            is_overridden = is_overridden || same_name(env[k], kube->env[i]);
        }
        if (!is_overridden) {
            env[n++] = kube->env[i];
        }
    }
    return env;
}

static int spawn(struct kube *kube, struct kube_exec *exec)
{
    struct buf info = BUF_EMPTY;
    add_info(kube, &info);
    char **env = make_env(kube, info.p);
    uv_stdio_container_t stdio[3] = {
        {.flags = UV_IGNORE},
        {.flags = UV_CREATE_PIPE | UV_WRITABLE_PIPE, .data.stream = (uv_stream_t *)&exec->streams[0].pipe},
        {.flags = UV_CREATE_PIPE | UV_WRITABLE_PIPE, .data.stream = (uv_stream_t *)&exec->streams[1].pipe},
    };
    uv_process_options_t options = {
        .exit_cb = on_exit_status,
        .file = kube->access.plugin->argv[0],
        .args = kube->access.plugin->argv,
        .env = env,
        .stdio = stdio,
        .stdio_count = 3,
    };
    int rc = uv_spawn(loop_uv(kube->loop), &exec->process, &options);
    mem_free(env);
    buf_fini(&info);
    return rc;
}

struct kube_exec *kube_exec_start(struct kube *kube)
{
    struct kube_exec *exec = mem_zalloc(sizeof *exec);
    exec->kube = kube;
    exec->loop = kube->loop;
    exec->open_handles = 1 + STREAMS;
    exec->timer.fire = on_timeout;
    exec->spawn_failed.run = on_spawn_failed;
    for (unsigned i = 0; i < STREAMS; i++) {
        (void)uv_pipe_init(loop_uv(kube->loop), &exec->streams[i].pipe, 0);
        exec->streams[i].pipe.data = exec;
    }
    exec->process.data = exec;
    int rc = spawn(kube, exec);
    for (unsigned i = 0; i < STREAMS && rc == 0; i++) {
        rc = uv_read_start((uv_stream_t *)&exec->streams[i].pipe, on_alloc, on_text);
    }
    if (rc != 0) {
        char shown[SHOWN_BYTES];
        (void)str_escape(str_of(kube->access.plugin->argv[0]), shown, sizeof shown);
        (void)error_set_errno(&exec->error, EA_UNAUTHENTICATED, -rc, "cannot run the credential plugin %s",
                              shown);
        loop_at_start(kube->loop, &exec->spawn_failed);
    } else {
        loop_timer_start(kube->loop, &exec->timer, mono_add_ms(loop_now(kube->loop), PLUGIN_TIMEOUT_MS));
    }
    return exec;
}

void kube_exec_cancel(struct kube_exec *exec)
{
    exec->kube = NULL;
    if (exec->spawn_failed.queued) {
        return; /* on_spawn_failed() will close the handles. */
    }
    if (!exec->exited) {
        (void)uv_process_kill(&exec->process, SIGKILL);
    }
    close_pipes(exec);
    /*
     * Do not wait to reap the child, because the loop may stop first. It can remain a zombie until this
     * process exits.
     */
    close_process(exec);
}
