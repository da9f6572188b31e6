/*
 * An RAII wrapper for libelection. Usage: leader NAME [REDIS_URL,...]
 *
 * A Leadership object campaigns for as long as it exists, and calls a function while it is the leader.
 *
 *     c++ -std=c++23 leader.cpp -o leader $(pkg-config --cflags --libs election)
 */
#include <chrono>
#include <csignal>
#include <cstdint>
#include <election.h>
#include <exception>
#include <functional>
#include <iostream>
#include <stdexcept>
#include <string>
#include <utility>

class Leadership
{
  public:
    /* A view of the library's context. Valid until the work returns. */
    class Term
    {
      public:
        explicit Term(election_context *from) : context(from) {}
        std::uint64_t token() const
        {
            return election_context_token(context);
        }
        /* Sleeps. Returns false as soon as leadership ends. */
        bool lasts(std::chrono::milliseconds wait) const
        {
            return election_context_wait(context, wait.count()) == ELECTION_TIMEOUT;
        }

      private:
        election_context *context;
    };
    using Work = std::function<void(const Term &)>;

    /* Copies the strings in `config`. Throws std::runtime_error if it is invalid. */
    Leadership(election_config config, Work callback) : work(std::move(callback))
    {
        char message[ELECTION_ERROR_BYTES];
        config.on_start = start;
        config.user = this;
        if (election_run(&handle, &config, message, sizeof message) != ELECTION_OK) {
            throw std::runtime_error(message);
        }
    }
    ~Leadership()
    {
        election_free(handle);
    }
    Leadership(const Leadership &) = delete;
    Leadership &operator=(const Leadership &) = delete;

  private:
    /* An exception must not unwind through C code, so it ends leadership instead. */
    static int start(void *user, election_context *context) noexcept
    {
        try {
            static_cast<Leadership *>(user)->work(Term(context));
            return 0;
        } catch (const std::exception &error) {
            std::cerr << error.what() << std::endl;
            return 1;
        }
    }

    Work work;
    election *handle = nullptr;
};

int main(int argc, char **argv)
try {
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    sigprocmask(SIG_BLOCK, &signals, nullptr); // for sigwait() below

    election_config config;
    election_config_init(&config);
    config.project = "cplusplus";
    config.node_id = argc > 1 ? argv[1] : nullptr;
    config.redis_urls = argc > 2 ? argv[2] : "redis://127.0.0.1:6379";
    Leadership leadership(config, [](const Leadership::Term &term) {
        std::cout << "leading with token " << term.token() << std::endl;
        while (term.lasts(std::chrono::seconds(1))) {
            // Do the work here, in steps much shorter than the lease.
        }
        std::cout << "stopped leading" << std::endl;
    });
    int received;
    sigwait(&signals, &received);
    return 0;
} catch (const std::exception &error) {
    std::cerr << error.what() << std::endl;
    return 1;
}
