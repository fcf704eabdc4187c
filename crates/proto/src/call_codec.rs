//! The codec of services whose calls are mostly unary and small.

use prost::Message;
use std::marker::PhantomData;
use tonic::codec::{BufferSettings, Codec};
use tonic_prost::{ProstCodec, ProstDecoder, ProstEncoder};

/// Initial size of the two buffers of a call; they grow with the message. tonic's default is 8 KiB, of which the
/// allocator caches few per thread.
const BUFFER_BYTES: usize = 512;
/// A stream sends its buffer from this size on, as by default.
const YIELD_BYTES: usize = 32 << 10;

/// Encodes `T` and decodes `U` as protobuf, with small buffers.
pub struct CallCodec<T, U>(PhantomData<(T, U)>);

impl<T, U> Default for CallCodec<T, U> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<T, U> Codec for CallCodec<T, U>
where
    T: Message + Send + 'static,
    U: Message + Default + Send + 'static,
{
    type Encode = T;
    type Decode = U;
    type Encoder = ProstEncoder<T>;
    type Decoder = ProstDecoder<U>;

    fn encoder(&mut self) -> Self::Encoder {
        ProstCodec::<T, U>::raw_encoder(BufferSettings::new(BUFFER_BYTES, YIELD_BYTES))
    }

    fn decoder(&mut self) -> Self::Decoder {
        ProstCodec::<T, U>::raw_decoder(BufferSettings::new(BUFFER_BYTES, YIELD_BYTES))
    }
}
